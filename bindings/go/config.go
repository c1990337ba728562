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
	// mayBeAKey matches key material given instead of a file name: PEM, or base64 of PEM or DER.
	mayBeAKey = regexp.MustCompile(`\n|-----|(M[C-I]|LS0t)[\w+/=-]{58}|[\w+/=]{150}`)
)

// Config specifies how to reach the cell. Empty fields default to environment variables.
type Config struct {
	// Endpoints lists nodes or a load balancer, as HOST:PORT, URLs or unix:PATH. All addresses of a
	// host name are used. An entry cell:ID pins the cell. The default is HOLDFAST_ENDPOINTS.
	// A client with a certificate ignores sockets, unless it has no other endpoint.
	Endpoints []string

	// CACert, Cert and Key are paths of PEM files, which are reloaded when they change. The defaults
	// are HOLDFAST_CACERT, HOLDFAST_CERT and HOLDFAST_KEY. If any is set, HOST:PORT means HTTPS.
	CACert, Cert, Key string

	// TLS, if set, is used instead of CACert, Cert and Key.
	TLS *tls.Config

	// Logf receives warnings, such as those about overdue renewals, lost locks, failed campaigns and
	// suspicious settings. The default is log.Printf. Locks are unaffected if it blocks or panics.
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

// credentials holds the TLS configuration, and reloads it when its PEM files change.
type credentials struct {
	files [3]string // the CA, the certificate and the key

	mutex    sync.Mutex
	contents [3][]byte
	readAt   time.Duration
	config   *tls.Config // nil if TLS is not configured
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

// current returns the TLS configuration. A reload creates a new pointer.
func (c *credentials) current() *tls.Config {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if now()-c.readAt >= rereadFilesEvery {
		// During a rotation, the certificate and the key may not match. Keep the loaded ones.
		_ = c.read()
	}
	return c.config
}

func (c *credentials) hasCertificate() bool {
	config := c.current()
	return config != nil && (len(config.Certificates) > 0 || config.GetClientCertificate != nil)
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
		if c.config != nil && validityRank(pair) < validityRank(c.config.Certificates[0]) {
			// Don't replace a certificate with one of a lower validityRank. For example, a new
			// certificate isn't valid yet if its issuer's clock is ahead.
			return nil
		}
		config.Certificates = []tls.Certificate{pair}
	}
	c.contents, c.config = contents, config
	return nil
}

// validityRank is 0 for a chain that isn't valid yet, 1 if it has expired, and 2 if it is valid. An
// expired chain ranks above one that isn't valid yet, because it can still renew leases (A11).
func validityRank(chain tls.Certificate) int {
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
	if err != nil && mayBeAKey.MatchString(file) { // err would leak the key into a log
		return nil, fmt.Errorf("%s must name a PEM file, not contain the PEM text: %w",
			setting, errors.Unwrap(err))
	}
	// Go's parser needs each PEM block to start a line. Add a newline, in case a block follows a
	// BOM or was appended to a file that didn't end with one.
	return bytes.ReplaceAll(text, []byte("-----BEGIN"), []byte("\n-----BEGIN")), err
}
