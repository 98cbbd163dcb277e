// This file parses a line into an answer. It skips fields that the result doesn't need.

package wire

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"math"
	"net/url"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// Parse reads a line without its "\n". After an error the connection can't be used any more.
func Parse(line string) (*Answer, error) {
	line = strings.TrimSuffix(line, "\r")
	if len(line) > AnswerBytesMax || !utf8.ValidString(line) {
		return nil, unreadable("the text")
	}
	if len(line) < 2 || line[0] < 'A' || line[0] > 'Z' || line[1] != ' ' {
		return nil, unreadable("the result")
	}
	a := &Answer{Details: &noDetails}
	if !strings.Contains("ANRCQTHMWPLEBKIFU", line[:1]) {
		return a, nil
	}
	p := parser{rest: line[2:]}
	a.Result = Result(line[0])
	if a.Result != Granted && a.Result != Renewed && a.Result != Released {
		a.Details = new(Details)
	}
	p.subject(a)
	p.fields(a)
	if p.fault != "" {
		return nil, unreadable(p.fault)
	}
	return a, nil
}

func unreadable(what string) error {
	return fmt.Errorf("its answer can't be read: %s is missing or malformed; check that it is a kunci node", what)
}

// A parser goes on after a fault, and remembers the first.
type parser struct {
	rest  string
	fault string
}

func (p *parser) check(ok bool, what string) {
	if !ok {
		p.fault = cmp.Or(p.fault, what)
	}
}

// subject reads the tag, the operation and the key, and leaves the named fields.
func (p *parser) subject(a *Answer) {
	if i := strings.LastIndexByte(p.rest, ' '); i >= 0 && strings.HasPrefix(p.rest[i:], " #") {
		a.Tag, a.Tagged = p.whole("the tag", p.rest[i+2:]), true
		p.rest = p.rest[:i]
	}
	op := p.next()
	if p.check(len(op) == 1 && strings.Contains("ANRXCQHPBKIF?", op), "the operation"); p.fault != "" {
		return
	}
	if a.Op = Op(op[0]); a.Op.hasKey() {
		a.Key = p.decode("the key", p.next())
		p.check(a.Key != "", "the key")
	}
}

func (p *parser) fields(a *Answer) {
	switch a.Result {
	case Granted:
		p.require("token", "lease", "ttl_ms")
		a.Token, a.LeaseID, a.Remaining = p.number("token"), p.text("lease"), p.time("ttl_ms")
		a.Epoch, a.Repeated = cmp.Or(p.number("epoch"), a.Token), p.is("repeated", "true")
		if a.EndAge = p.time("end_age_ms"); a.EndAge > 0 {
			a.LostCount = p.number("lost")
		}
		if members, at := p.list("resources"), p.date("scheduled_at"); members != nil || !at.IsZero() {
			a.Details = &Details{ScheduledAt: at}
			for _, raw := range members {
				a.Members = append(a.Members, p.decode("resources", raw))
			}
		}
	case Begun, Kept:
		p.require("session", "ttl_ms", "age_ms", "lost")
		a.SessionID, a.Remaining, a.Age = p.text("session"), p.time("ttl_ms"), p.time("age_ms")
		a.LostCount, a.Repeated = p.number("lost"), p.is("repeated", "true")
		p.check(a.SessionID != "" && len(a.SessionID) <= SessionIDBytesMax, "session")
	case Listed:
		for _, raw := range p.list("tokens") {
			a.Tokens = append(a.Tokens, p.whole("tokens", raw))
		}
		a.More = p.is("more", "true")
	case Members:
		a.Addresses, a.Announcement = p.addresses(), announcement(p.rest)
	case Renewed:
		p.require("ttl_ms")
		a.Remaining, a.Final, a.Queue = p.time("ttl_ms"), p.is("final", "true"), p.count("queue")
	case Released, Finished:
		a.Repeated = p.is("already", "true")
	case Status:
		a.Held = p.is("held", "true")
		p.check(a.Held || p.is("held", "false"), "held")
		p.status(a)
		a.Metadata = p.base64("meta")
	case Moved:
		p.require("leader")
		a.Leader = p.text("leader")
	case Welcome:
		p.require("version")
		a.Version, a.Cluster, a.Leader = p.number("version"), p.text("cluster"), p.text("leader")
		a.Federation = p.text("federation")
		// A replication mode of a later version may guarantee as little as priority does.
		_, named := p.find("agreement")
		a.BestEffort = named && p.text("agreement") != "quorum"
	case Ended:
		p.require("key", "token", "reason")
		a.Key, a.Token, a.reason = p.text("key"), p.number("token"), p.text("reason")
	case Refused:
		p.refusal(a)
	case Cancelled:
		if a.Op == Acquire {
			a.Result, a.Code, a.Repeated = Refused, "cancelled", p.is("repeated", "true")
		}
	case 'T':
		p.check(a.Op == Acquire, "the result")
		a.Result, a.Code = Refused, "timed_out"
	case 'H':
		p.check(a.Op == Acquire, "the result")
		p.require("holder", "token", "ttl_ms")
		a.Result, a.Code, a.Held, a.InTheWay = Refused, "held", true, p.text("resource")
		p.status(a)
	}
}

func (p *parser) status(a *Answer) {
	p.require("queue")
	a.Holder, a.Token, a.Queue = p.text("holder"), p.number("token"), p.count("queue")
	a.Remaining, a.HeldFor, a.LockDelay = p.time("ttl_ms"), p.time("held_ms"), p.time("delay_ms")
	a.PermitsUsed, a.PermitsOf, a.Closed = p.count("permits_used"), p.count("permits_of"), p.is("closed", "true")
	if a.Held {
		a.Mode, a.Holders = cmp.Or(p.text("mode"), "exclusive"), max(p.count("holders"), 1)
	}
}

func (p *parser) refusal(a *Answer) {
	p.require("code")
	a.Code, a.Detail, a.reason = p.text("code"), p.text("detail"), p.text("reason")
	a.MaybeApplied, a.LockDelay = !p.is("applied", "no"), p.time("delay_ms")
	if _, ok := p.find("retry_ms"); ok {
		a.RetryAfter = max(p.time("retry_ms"), time.Millisecond)
	}
	if a.Code == "other_cluster" && a.reason == "wrong_cell" {
		a.Redirect = p.redirect()
	}
	// A refused renewal, release or transfer has its reason in place of the code.
	if isEnding(a.Code) {
		a.Code, a.reason = "lease_ended", a.Code
	} else if a.Code == "unknown_lease" || a.Code == "proof_not_allowed" {
		a.Code = "not_holder"
	}
}

func (p *parser) next() (field string) {
	field, p.rest, _ = strings.Cut(p.rest, " ")
	return field
}

func (p *parser) find(name string) (string, bool) {
	for from := 0; ; {
		found := strings.IndexByte(p.rest[from:], '=')
		if found < 0 {
			return "", false
		}
		from += found + 1
		if before, ok := strings.CutSuffix(p.rest[:from-1], name); ok && (before == "" || before[len(before)-1] == ' ') {
			value, _, _ := strings.Cut(p.rest[from:], " ")
			return value, true
		}
	}
}

func (p *parser) require(names ...string) {
	for _, name := range names {
		_, ok := p.find(name)
		p.check(ok, name)
	}
}

func (p *parser) is(name, value string) bool {
	raw, _ := p.find(name)
	return raw == value
}

func (p *parser) text(name string) string {
	raw, _ := p.find(name)
	return p.decode(name, raw)
}

func (p *parser) base64(name string) string {
	raw, _ := p.find(name)
	text, err := base64.RawURLEncoding.DecodeString(raw)
	p.check(err == nil && utf8.Valid(text), name)
	return string(text)
}

// list returns the items of a field, still encoded.
func (p *parser) list(name string) []string {
	if raw, _ := p.find(name); raw != "" {
		return strings.Split(raw, ",")
	}
	return nil
}

func (p *parser) addresses() (addresses []string) {
	for _, raw := range p.list("members") {
		if address, err := url.PathUnescape(raw); err == nil && IsAddress(address) {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

// announcement has a parser of its own, because the members count even if these fields are malformed.
func announcement(fields string) Announcement {
	p := parser{rest: fields}
	a := Announcement{p.text("leader"), p.number("term"), p.is("here", "true")}
	if p.fault != "" || a.Term == 0 || !IsAddress(a.Leader) {
		return Announcement{}
	}
	return a
}

func (p *parser) number(name string) uint64 {
	if raw, ok := p.find(name); ok {
		return p.whole(name, raw)
	}
	return 0
}

func (p *parser) count(name string) int { return int(min(p.number(name), math.MaxInt)) }

func (p *parser) time(name string) time.Duration {
	return time.Duration(min(p.number(name), uint64(TimeMax/time.Millisecond))) * time.Millisecond
}

func (p *parser) date(name string) (date time.Time) {
	if text := p.text(name); text != "" {
		p.check(date.UnmarshalText([]byte(text)) == nil, name)
	}
	return date
}

func (p *parser) decode(what, raw string) string {
	if strings.IndexByte(raw, '%') < 0 {
		return raw
	}
	text, err := url.PathUnescape(raw)
	p.check(err == nil && utf8.ValidString(text), what)
	return text
}

func (p *parser) whole(what, raw string) uint64 {
	n, err := strconv.ParseUint(raw, 10, 64)
	p.check(err == nil && (raw == "0" || raw[0] != '0'), what)
	return n
}
