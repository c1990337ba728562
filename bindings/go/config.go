package holdfast

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync"
	"time"
)

const rereadFilesEvery = time.Second

var (
	fileSettings = [3]string{"CACert (HOLDFAST_CACERT)", "Cert (HOLDFAST_CERT)", "Key (HOLDFAST_KEY)"}
	// PEM, or the base64 of PEM or DER.
	mayBeAKey = regexp.MustCompile(`\n|-----|(M[C-I]|LS0t)[\w+/=-]{58}|[\w+/=]{150}`)
)

// Config says where the cell is. The environment fills the fields that are empty.
type Config struct {
	// Endpoints are HOST:PORT, URLs or unix:PATH, of nodes or of a load balancer. A name with
	// several addresses means all of them. cell:ID bars other cells. Default: HOLDFAST_ENDPOINTS.
	Endpoints []string

	// CACert, Cert and Key name PEM files, which are read again when they are renewed. The
	// defaults are HOLDFAST_CACERT, HOLDFAST_CERT and HOLDFAST_KEY. With any of them, HOST:PORT
	// means HTTPS.
	CACert, Cert, Key string

	// TLS is used instead of those files.
	TLS *tls.Config

	// Logf gets a line for an overdue renewal, a lost lock, an observer without a response and a
	// doubtful setting. The default is log.Printf. No lock suffers if it blocks or panics.
	Logf func(format string, args ...any)
}

func (c Config) withEnvironment() Config {
	given := c.Endpoints
	if c.Endpoints = nil; len(given) == 0 {
		c.Endpoints = splitEndpoints(withCanonicalCell(os.Getenv("HOLDFAST_ENDPOINTS")))
	}
	for _, each := range given {
		each = withCanonicalCell(each)
		if strings.HasPrefix(each, "unix:") && !strings.Contains(each[len("unix:"):], ":") {
			c.Endpoints = append(c.Endpoints, each) // a path may have spaces and commas
		} else {
			c.Endpoints = append(c.Endpoints, splitEndpoints(each)...)
		}
	}
	for name, file := range map[string]*string{"CACERT": &c.CACert, "CERT": &c.Cert, "KEY": &c.Key} {
		if *file == "" {
			*file = os.Getenv("HOLDFAST_" + name)
		}
	}
	return c
}

func splitEndpoints(text string) []string {
	return strings.Fields(strings.ReplaceAll(text, ",", " "))
}

// credentials keeps the TLS configuration in step with its files.
type credentials struct {
	files [3]string // the CA, the certificate and the key

	mutex    sync.Mutex
	contents [3][]byte
	readAt   time.Duration
	config   *tls.Config // nil: there is none
}

func newCredentials(config Config) (*credentials, error) {
	if config.TLS != nil {
		return &credentials{config: config.TLS}, nil
	}
	if (config.Cert == "") != (config.Key == "") {
		return nil, errors.New("the client certificate and its key must be set together")
	}
	c := &credentials{files: [3]string{config.CACert, config.Cert, config.Key}}
	return c, c.read()
}

// current returns another pointer once the files have changed.
func (c *credentials) current() *tls.Config {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if now()-c.readAt >= rereadFilesEvery {
		_ = c.read() // in the middle of a renewal the files don't fit, and the old ones serve on
	}
	return c.config
}

func (c *credentials) read() (err error) {
	c.readAt = now()
	var contents [3][]byte
	changed := false
	for i, file := range c.files {
		if file == "" {
			continue
		}
		if contents[i], err = readPEM(fileSettings[i], file); err != nil {
			return err
		}
		changed = changed || c.config == nil || !bytes.Equal(contents[i], c.contents[i])
	}
	if !changed {
		return nil
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if c.files[0] != "" {
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(contents[0]) {
			return fmt.Errorf("%s has no PEM certificate", c.files[0])
		}
	}
	if c.files[1] != "" {
		pair, err := tls.X509KeyPair(contents[1], contents[2])
		if err != nil {
			return fmt.Errorf("%s and %s: %w", c.files[1], c.files[2], err)
		}
		if c.config != nil && worth(pair) < worth(c.config.Certificates[0]) {
			return nil // the issuer's clock may be ahead
		}
		config.Certificates = []tls.Certificate{pair}
	}
	c.contents, c.config = contents, config
	return nil
}

// worth is 0 before a chain is valid, 2 while it is, and 1 afterwards: it still renews then (A11).
func worth(chain tls.Certificate) int {
	result := 2
	for i, der := range chain.Certificate {
		if cert, err := x509.ParseCertificate(der); err == nil && time.Now().Before(cert.NotBefore) {
			return 0
		} else if err == nil && i == 0 && time.Now().After(cert.NotAfter) {
			result = 1
		}
	}
	return result
}

func readPEM(setting, file string) ([]byte, error) {
	text, err := os.ReadFile(file)
	if err != nil && mayBeAKey.MatchString(file) { // the error quotes the name, and ends up in a log
		return nil, fmt.Errorf("%s must name a PEM file, not contain the PEM text: %w",
			setting, errors.Unwrap(err))
	}
	// A block must begin a line, but a BOM may be in the way, or a file without its last newline.
	return bytes.ReplaceAll(text, []byte("-----BEGIN"), []byte("\n-----BEGIN")), err
}

// isTLSRefusal is true if one side has refused the other's certificate or protocol.
func isTLSRefusal(err error) bool {
	// Go 1.19 has no common type for these errors.
	return strings.Contains(err.Error(), "x509: ") || strings.Contains(err.Error(), "tls: ")
}
