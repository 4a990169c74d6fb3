package rhea

import (
	"bufio"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

func TestATruncatedResponseYieldsExactlyItsCompleteResults(t *testing.T) {
	seed, err := strconv.ParseUint(os.Getenv("SEED"), 10, 64)
	if err != nil {
		seed = rand.Uint64()
	}
	t.Logf("SEED=%d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	for range 200 {
		var text string
		var ends []int
		var written []result
		for index := range random.IntN(5) {
			body := strings.Repeat("0 204 0\n", random.IntN(3))
			text += strings.Repeat("\n", random.IntN(3))
			text += fmt.Sprintf("%d 200 %d new:field etag:\"v%d\"\n%s", index, len(body), index, body)
			version := Version(fmt.Sprint("v", index))
			ends, written = append(ends, len(text)), append(written, result{index, 200, "", response{version: version, body: []byte(body)}})
		}
		cut := random.IntN(len(text) + 1)
		results := bufio.NewReader(strings.NewReader(text[:cut]))
		for at, end := range append(ends, len(text)+1) {
			got, err := readResult(results)
			if end > cut && err != nil {
				break
			}
			if end > cut || err != nil || !reflect.DeepEqual(*got, written[at]) {
				t.Fatalf("result %d of %q: %+v, %v", at, text[:cut], got, err)
			}
		}
	}
}

// answerAllBut answers a batch of gets with their targets, and holds back those of one key.
func answerAllBut(key string, batches *atomic.Int32) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		batches.Add(1)
		if r.Method == "GET" { // a lone read
			name, _ := base64.RawURLEncoding.DecodeString(path.Base(r.URL.Path))
			if string(name) == key {
				<-r.Context().Done()
			}
			w.Header().Set("ETag", `"v1-1"`)
			fmt.Fprintf(w, "/v1/kv/%s", name)
			return
		}
		body, _ := io.ReadAll(r.Body)
		w.Header().Set("Content-Type", batchType)
		for index, line := range strings.Split(strings.TrimSpace(string(body)), "\n") {
			if target := strings.Fields(line)[1]; target != "/v1/kv/"+key {
				fmt.Fprintf(w, "%d 200 %d\n%s", index, len(target), target)
			}
		}
		if w.(http.Flusher).Flush(); strings.Contains(string(body), key) {
			<-r.Context().Done()
		}
	}
}

func TestCallsShareBatchesAndDoNotWaitForOneThatHangs(t *testing.T) {
	var batches atomic.Int32
	kv := serve(t, answerAllBut("hangs", &batches))
	hanging, stop := context.WithCancel(t.Context())
	var answered, stopped sync.WaitGroup
	for i := range 1000 {
		answered.Add(1)
		stopped.Go(func() {
			if _, err := kv.Get(hanging, "hangs"); !errors.Is(err, context.Canceled) {
				t.Errorf("a hanging get: %v", err)
			}
		})
		go func() {
			defer answered.Done()
			if entry, err := kv.Get(t.Context(), strconv.Itoa(i)); string(entry.Value) != fmt.Sprint("/v1/kv/", i) {
				t.Errorf("get %d: %q, %v", i, entry.Value, err)
			}
		}()
	}
	answered.Wait()
	stop()
	if stopped.Wait(); batches.Load() > 200 {
		t.Errorf("2000 calls took %d requests", batches.Load())
	}
}

func TestTheTraceSeesEachRequestOnceWithItsOutcome(t *testing.T) {
	var attempts atomic.Int32
	kv := serve(t, func(w http.ResponseWriter, r *http.Request) {
		status := map[bool]int{true: 503, false: 403}[attempts.Add(1) == 1]
		http.Error(w, fmt.Sprintf(`{"code":"C%d","status":%d}`, status, status), status)
	})
	var seen []string
	kv.trace = func(_ context.Context, call Call) func(error) {
		return func(err error) { seen = append(seen, fmt.Sprint(call, " ", err.(*Error).Code)) }
	}
	kv.Get(t.Context(), "k")
	kv.unlock(t.Context(), "l", "secret")
	if want := []string{"{get k} C403", "{unlock l} C403"}; !reflect.DeepEqual(seen, want) {
		t.Errorf("got %q", seen)
	}
}

func TestEachCallSendsTheTraceparentOfItsContext(t *testing.T) {
	type name struct{}
	const valid = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
	sent := make(chan string, 1)
	kv := serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		sent <- r.Header.Get("Traceparent") + "|" + string(body)
		http.Error(w, `{"code":"PERMISSION_DENIED","status":403}`, http.StatusForbidden)
	})
	kv.traceparent = func(ctx context.Context) string { return ctx.Value(name{}).(string) }
	for _, given := range []string{valid, "", valid + " 0\nDELETE /v1/kv/k 0", "é"} {
		ctx := context.WithValue(t.Context(), name{}, given)
		kv.Get(ctx, "k")
		alone := <-sent
		kv.Put(ctx, "k", []byte{})
		batched := <-sent
		if given == valid && (alone != valid+"|" || !strings.HasPrefix(batched, "|PUT /v1/kv/k 0 traceparent:"+valid+" session:")) ||
			given != valid && (alone != "|" || !strings.HasPrefix(batched, "|PUT /v1/kv/k 0 session:")) {
			t.Errorf("%q was sent as %q and %q", given, alone, batched)
		}
	}
}
