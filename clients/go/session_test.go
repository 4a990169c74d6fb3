package rhea

import (
	"strings"
	"testing"
	"time"
)

func begin(s *sessions) *identity {
	write := &identity{}
	s.fields([]*identity{write})
	return write
}

func TestASessionNeverAcknowledgesAnOpenWrite(t *testing.T) {
	var s sessions
	first, second, third := begin(&s), begin(&s), begin(&s)
	state := func() string { return strings.Join(strings.Split(s.fields([]*identity{third})[0], ",")[1:3], ",") }
	if s.end(second); state() != "3,1" {
		t.Errorf("with the first write open: %s", state())
	}
	if s.end(first); state() != "3,3" {
		t.Errorf("with only the third open: %s", state())
	}
}

func TestAStuckWriteDivertsOthersUntilItEnds(t *testing.T) {
	for name, fill := range map[string]func(*sessions){
		"by its age": func(s *sessions) { s.all[0].advanced = time.Now().Add(-stuckAfter) },
		"by the window": func(s *sessions) {
			for range sessionWindow - 1 {
				s.end(begin(s))
			}
		},
	} {
		var s sessions
		stuck := begin(&s)
		if fill(&s); begin(&s).session == stuck.session {
			t.Errorf("%s: the session takes another write", name)
		}
		if s.end(stuck); begin(&s).session != stuck.session {
			t.Errorf("%s: the session is not used again", name)
		}
	}
}
