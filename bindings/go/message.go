package holdfast

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
)

const (
	// Nodes before 0.8.0 give this advice, although this client has no flags and reads no such file.
	lockctlAdvice = "(--cacert, --cert and --key, or client.toml)"
	tlsAdvice     = "(set HOLDFAST_CACERT, HOLDFAST_CERT and HOLDFAST_KEY)"
)

// retryAdvice is meant for direct users of the HTTP API. This client handles retries itself.
var retryAdvice = regexp.MustCompile(
	`; (resending seq \d+ returns this same response|the outcome is unknown: send)[^;]*$`)

var shortEscapes = map[rune]string{'\n': `\n`, '\r': `\r`, '\t': `\t`}

// nodeMessage adapts a node's error message to the users of this client.
func nodeMessage(text string) string {
	text = retryAdvice.ReplaceAllString(text, "")
	return printable(strings.Replace(text, lockctlAdvice, tlsAdvice, 1))
}

// printable escapes control and invisible characters, as a node does. It leaves backslashes alone,
// so that text which a node has already escaped doesn't change.
func printable(text string) string {
	var out strings.Builder
	for _, r := range text {
		switch {
		case !unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp):
			out.WriteRune(r)
		case shortEscapes[r] != "":
			out.WriteString(shortEscapes[r])
		case r <= unicode.MaxASCII:
			fmt.Fprintf(&out, `\x%02x`, r)
		case r <= 0xffff:
			fmt.Fprintf(&out, `\u%04x`, r)
		default:
			fmt.Fprintf(&out, `\U%08x`, r)
		}
	}
	return out.String()
}
