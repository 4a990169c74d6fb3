package rhea

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"os"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"
)

func TestATruncatedStreamYieldsExactlyItsCompleteEvents(t *testing.T) {
	seed, err := strconv.ParseUint(os.Getenv("SEED"), 10, 64)
	if err != nil {
		seed = rand.Uint64()
	}
	t.Logf("SEED=%d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	pieces := []string{"a", " ", ":", "\u2028", "id: x", strings.Repeat("b", 50)}
	for range 500 {
		var stream string
		var events []event
		var ends []int
		newline := []string{"\n", "\r\n"}[random.IntN(2)]
		for i := range 5 {
			data := "{"
			for range random.IntN(6) {
				data += pieces[random.IntN(len(pieces))]
			}
			lines := fmt.Sprintf(": comment\n\nevent: changes\ndata: %s\nid: p%d\n\n", data, i)
			stream += strings.ReplaceAll(lines, "\n", newline)
			events, ends = append(events, event{"changes", fmt.Sprint("p", i), []byte(data)}), append(ends, len(stream))
		}
		cut := random.IntN(len(stream) + 1)
		lines := bufio.NewReaderSize(iotest.HalfReader(strings.NewReader(stream[:cut])), 16)
		for i, want := range events {
			got, err := readEvent(lines)
			if complete := ends[i] <= cut; complete != (err == nil) || complete && !reflect.DeepEqual(got, want) {
				t.Fatalf("event %d of %q: got %q, %v", i, stream[:cut], got, err)
			}
		}
	}
}
