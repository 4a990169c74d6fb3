// watch.go URL: prints the changes under demo/, and reconnects after the last complete event.
package main

import (
	"bufio"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"
)

func main() {
	for from, data := "", ""; ; time.Sleep(time.Second) {
		if watch, err := http.Get(os.Args[1] + "/v1/watch?prefix=demo/" + from); err == nil {
			lines := bufio.NewReader(watch.Body)
			for line, err := lines.ReadString('\n'); err == nil; line, err = lines.ReadString('\n') {
				if strings.Contains(line, `"status":4`) { // refused
					panic(line)
				} else if id, ok := strings.CutPrefix(line, "id: "); ok { // the line after an event's data
					from = "&from=" + strings.TrimSpace(id)
					fmt.Print(data)
				}
				data = strings.TrimPrefix(line, "data: ")
			}
			watch.Body.Close()
		}
	}
}
