// Takes a lock through a proxy that prefers HTTP/2, with a tls.Config that offers it.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"time"

	"holdfast"
)

func main() {
	node := &url.URL{Scheme: "http", Host: os.Args[1]}
	proxy := httptest.NewUnstartedServer(httputil.NewSingleHostReverseProxy(node))
	proxy.EnableHTTP2 = true
	proxy.StartTLS()
	config := &tls.Config{RootCAs: x509.NewCertPool(), NextProtos: []string{"h2", "http/1.1"}}
	config.RootCAs.AddCert(proxy.Certificate())
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	client, err := holdfast.Connect(holdfast.Config{Endpoints: []string{proxy.URL}, TLS: config})
	if err == nil {
		_, err = client.Lock(ctx, "offers_http2")
	}
	if err != nil {
		log.Fatal(err)
	}
}
