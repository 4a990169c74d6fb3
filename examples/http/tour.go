// tour.go URL: appends to demo/visitors without losing a concurrent update, then prints the changes under demo/.
package main

import ("bufio"; "fmt"; "io"; "log"; "net/http"; "os"; "regexp"; "strings"; "time")

func must[T any](value T, err error) T { if err != nil { log.Fatal(err) }; return value }

func main() {
	key, refusal := os.Args[1]+"/v1/kv/demo/visitors", regexp.MustCompile(`"status":4[01]`)
	for status := 412; status == 412; { // somebody else wrote first
		got := must(http.Get(key))
		if got.StatusCode != 200 { log.Fatal(got.Status) }
		put := must(http.NewRequest("PUT", key, strings.NewReader(string(must(io.ReadAll(got.Body)))+" go")))
		put.Header.Set("If-Match", got.Header.Get("ETag"))
		if status = must(http.DefaultClient.Do(put)).StatusCode; status != 204 && status != 412 { log.Fatal(status) }
	}
	for from, data := "", ""; ; time.Sleep(time.Second) { // resumes after the last complete event
		watch, err := http.Get(os.Args[1] + "/v1/watch?prefix=demo/" + from)
		if err != nil { log.Print(err); continue }
		lines := bufio.NewReader(watch.Body)
		for line, err := lines.ReadString('\n'); err == nil; line, err = lines.ReadString('\n') {
			if refusal.MatchString(line) { log.Fatal(line) }
			field, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
			if field == "data" { data = value }
			if field == "id" { from = "&from=" + value; fmt.Println(data) }
		}
		watch.Body.Close()
	}
}
