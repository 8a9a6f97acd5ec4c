// One request by net/http. ../test_http_clients.py says what the arguments are.
package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	address, method, target, file := os.Args[1], os.Args[2], os.Args[3], os.Args[4]
	host, transport := address, &http.Transport{DisableCompression: true}
	if strings.HasPrefix(address, "/") {
		host = "bellhop"
		transport.DialContext = func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", address) }
	}
	request := must(http.NewRequest(method, "http://"+host+target, nil))
	for _, line := range os.Args[5:] {
		name, value, _ := strings.Cut(line, ": ")
		request.Header.Set(name, value)
	}
	if file != "" {
		request.Body = must(os.Open(file))
		if request.Header.Get("Transfer-Encoding") == "" {
			request.ContentLength = must(os.Stat(file)).Size()
		}
	}
	answer := must((&http.Client{Transport: transport}).Do(request))
	fmt.Fprintln(os.Stderr, answer.Proto, answer.Status)
	answer.Header.Write(os.Stderr)
	must(io.Copy(os.Stdout, answer.Body))
}
