// update.go URL: appends to demo/visitors without losing a concurrent update.
package main

import (
	"bytes"
	"io"
	"net/http"
	"os"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	key := os.Args[1] + "/v1/kv/demo/visitors"
	for status := 412; status == 412; { // somebody else wrote first
		got := must(http.Get(key))
		value := append(must(io.ReadAll(got.Body)), " go"...)
		put := must(http.NewRequest("PUT", key, bytes.NewReader(value)))
		put.Header.Set("If-Match", got.Header.Get("ETag")) // empty after a failed read, which makes the PUT fail too
		if status = must(http.DefaultClient.Do(put)).StatusCode; status != 204 && status != 412 {
			panic("GET: " + got.Status + ", PUT: " + http.StatusText(status))
		}
	}
}
