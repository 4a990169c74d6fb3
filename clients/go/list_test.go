package rhea

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestPutsRefuseOnlyTheValuesThatAListLeftOut(t *testing.T) {
	gateway := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"entries": [{"key": "omitted"}, {"key": "empty", "value": ""}]}`)
	}))
	defer gateway.Close()
	kv, err := New(Config{Endpoints: []string{gateway.URL}})
	if err != nil {
		t.Fatal(err)
	}
	defer kv.Close()
	ctx := context.Background()
	var entries []Entry
	for entry, err := range kv.List(ctx, Prefix(""), KeysOnly()) {
		if err != nil {
			t.Fatal(err)
		}
		entries = append(entries, entry)
	}
	var refused []string
	for _, entry := range entries {
		_, putErr := kv.Put(ctx, entry.Key, entry.Value)
		_, txnErr := kv.Commit(ctx, Txn{Puts: []Put{{Key: entry.Key, Value: entry.Value}}})
		for _, err := range []error{putErr, txnErr} {
			if err != nil && strings.Contains(err.Error(), "is nil") {
				refused = append(refused, entry.Key)
			}
		}
	}
	if got := strings.Join(refused, " "); got != "omitted omitted" {
		t.Errorf("refused: %q", got)
	}
}
