package holdfast

import (
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"unicode"
)

// This many characters always fit into the cell's limit of 256 bytes.
const maxOwnerRunes = 64

// Owner describes the process that holds a lock. The cell verifies only Name.
type Owner struct {
	Host          string
	PID           int
	Program, User string
	// Name is the identity authenticated by a certificate or a unix socket, or empty.
	Name string
}

func thisProcess() fields {
	host, _ := os.Hostname()
	program, login := "go", strconv.Itoa(os.Getuid())
	if len(os.Args) > 0 {
		program = filepath.Base(os.Args[0])
	}
	if current, err := user.Current(); err == nil {
		login = current.Username
	}
	return fields{"host": ownerField(host), "pid": os.Getpid(), "program": ownerField(program),
		"user": ownerField(login)}
}

func ownerField(text string) string {
	runes := []rune(text)
	if len(runes) > maxOwnerRunes {
		runes = runes[:maxOwnerRunes]
	}
	for i, each := range runes {
		if each == unicode.ReplacementChar || unicode.IsControl(each) {
			runes[i] = '?'
		}
	}
	return string(runes)
}
