package rhea

import (
	"encoding/binary"
	"math"
	"math/rand/v2"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestAPageParsesOnlyIfItEndsWithAnEntry(t *testing.T) {
	seed, err := strconv.ParseUint(os.Getenv("SEED"), 10, 64)
	if err != nil {
		seed = rand.Uint64()
	}
	t.Logf("SEED=%d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	text := func() string { return strings.Repeat([]string{"a", "\n", "\xff"}[random.IntN(3)], random.IntN(4)) }
	for range 500 {
		body := []byte(`{"cursor":"c"}` + "\n")
		start, ends := len(body), []int{len(body)}
		var entries []Entry
		for range 4 {
			entry := Entry{text(), []byte(text()), Version(text()), time.Duration(random.Int64N(1<<40)) * time.Millisecond}
			size := uint32(len(entry.Value))
			if random.IntN(3) == 0 {
				entry.Value, size = nil, math.MaxUint32
			}
			body = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint16(body, uint16(len(entry.Key))), size)
			body = binary.BigEndian.AppendUint64(append(body, byte(len(entry.Version))), uint64(entry.TTL.Milliseconds()))
			body = append(body, entry.Key+string(entry.Value)+string(entry.Version)...)
			entries, ends = append(entries, entry), append(ends, len(body))
		}
		cut := start + random.IntN(len(body)-start+1)
		got, ok := parsePage(pageType, body[:cut])
		count := slices.Index(ends, cut)
		if ok != (count >= 0) || ok && (got.Cursor != "c" || !reflect.DeepEqual(slices.AppendSeq([]Entry{}, got.all), entries[:count])) {
			t.Fatalf("%q: got %v, %v", body[:cut], got, ok)
		}
	}
}
