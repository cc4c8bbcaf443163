package paxosd

import (
	"strings"
	"testing"
	"time"
)

func TestTimesAreRoundedUp(t *testing.T) {
	for _, test := range []struct {
		at   time.Time
		want int64
	}{
		{time.Time{}, 0},
		{time.UnixMilli(1000), 1000},
		{time.UnixMilli(1000).Add(1), 1001},
		{time.Unix(0, 0), 1},
		{time.Unix(-5, 0), 1},
		{time.Unix(1<<60, 0), maxNumber},
	} {
		if got := milliseconds(test.at); got != test.want {
			t.Errorf("%s is %d, not %d", test.at, got, test.want)
		}
	}
}

func TestNothingIsAskedForInVain(t *testing.T) {
	var kept TimedRequest
	app := TimedApp{
		Handle: func(_ string, request TimedRequest) (string, error) {
			kept = request
			return "", nil
		},
		Read: func(value string, request TimedRequest) (string, error) {
			request.Later(value, request.Time)
			return "", nil
		},
		Later: func(string, TimedRequest) error { return nil },
	}
	if _, err := app.apply(&message{Type: typeLogResponse, Request: &asked{}, TimeMs: 1}); err != nil {
		t.Fatal(err)
	}
	late := func(value string, _ TimedRequest) (string, error) { kept.Later(value, time.Time{}); return "", nil }
	if _, err := attempt(late, "", kept); err == nil || !strings.Contains(err.Error(), "afterwards") {
		t.Error("after the answer:", err)
	}
	answer, err := app.apply(&message{Type: typeLogResponse, Request: &asked{}, TimeMs: 1, Read: true})
	if err != nil {
		t.Fatal(err)
	}
	if got := string(answer.line()); !strings.Contains(got, "read handler failed") || strings.Contains(got, "later") {
		t.Error("in a read:", got)
	}
}
