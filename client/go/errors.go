// SPDX-License-Identifier: Apache-2.0

package kv

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

// These are the kinds of an [Error], for errors.Is. The last six also match ErrNotExecuted.
var (
	// ErrInDoubt means that the request was executed once or not at all, and may still be.
	ErrInDoubt = errors.New("in doubt")
	// ErrResultsLost means that the request was executed once, but its results are lost.
	ErrResultsLost = errors.New("results lost")
	// ErrGap means that a watch has missed changes; read the keys again.
	ErrGap = errors.New("gap")
	// ErrNotExecuted means that the request has changed nothing, and never will.
	ErrNotExecuted = errors.New("not executed")
	// ErrUnavailable means that no gateway could serve the request in time.
	ErrUnavailable = errors.New("unavailable")
	// ErrConflict means that a condition or step failed, a procedure refused, or a key is locked.
	ErrConflict = errors.New("conflict")
	// ErrProcedure means that a procedure has met an error, such as a mistake in its code.
	ErrProcedure = errors.New("procedure error")
	// ErrLost means that the lock, lease, leadership or snapshot has ended.
	ErrLost = errors.New("lost")
	// ErrDenied means that the password is wrong, or the user lacks the right.
	ErrDenied = errors.New("denied")
	// ErrInvalid means that the request is malformed or too large.
	ErrInvalid = errors.New("invalid")
)

// Error is a failed request. Code names the cause, such as LOCKED.
type Error struct {
	Kind       error
	Code, Text string
	cause      error
	table      string
}

// Value decodes the table with which a procedure has refused into what value points to, as CallJSON
// decodes a result. It returns false if there is no such table, or if that does not fit.
func (e *Error) Value(value any) bool {
	decoder := json.NewDecoder(strings.NewReader(e.table))
	decoder.UseNumber()
	return decoder.Decode(value) == nil
}

func (e *Error) Error() string { return "kv: " + e.Kind.Error() + ": " + e.Code + ": " + e.Text }

// Unwrap returns the error of the network or the context, if there is one.
func (e *Error) Unwrap() error { return e.cause }

// Is reports whether the error is of this kind.
func (e *Error) Is(kind error) bool {
	return kind == e.Kind ||
		kind == ErrNotExecuted && e.Kind != ErrInDoubt && e.Kind != ErrResultsLost &&
			e.Kind != ErrGap
}

func hasCode(err error, code string) bool {
	var e *Error
	return errors.As(err, &e) && e.Kind != ErrInDoubt && e.Code == code
}

func fail(kind error, code, text string) *Error { return failFor(kind, code, text, nil) }

func failFor(kind error, code, text string, cause error) *Error {
	return &Error{Kind: kind, Code: code, Text: text, cause: cause}
}

var kinds = map[any]error{
	401: ErrDenied, 403: ErrDenied, 404: ErrConflict, 409: ErrConflict, 410: ErrLost,
	412: ErrConflict, 500: ErrConflict, 503: ErrUnavailable, 504: ErrInDoubt,
	"IN_PROGRESS": ErrInDoubt, "SESSION_ENDED": ErrLost, "NO_ROUTE": ErrInvalid,
	"PROCEDURE_ERROR": ErrProcedure,
}

func errorOf(status int, body []byte) *Error {
	var fields struct {
		Error, Text, Why data
		IsTable          bool `json:"why_is_json"`
		IsMistake        bool `json:"procedure_error"`
	}
	kind := ErrInvalid
	switch {
	case status == 408 || status == 425 || status == 429: // A proxy has not forwarded the request.
		kind = ErrUnavailable
	case json.Unmarshal(body, &fields) == nil && fields.Error != nil && fields.Text != nil:
		code := string(fields.Error)
		if fields.IsMistake {
			code = "PROCEDURE_ERROR"
		}
		text := strings.TrimSuffix(string(fields.Text)+": "+string(fields.Why), ": ")
		err := fail(first(kinds[code], kinds[status], kind), code, text)
		if fields.IsTable {
			err.table = string(fields.Why)
		}
		return err
	case status >= 500: // A proxy may have forwarded the request first.
		kind = ErrInDoubt
	}
	return fail(kind, fmt.Sprint("HTTP_", status), fmt.Sprintf("%.200s", body))
}

// A read that has waited for a lock is UNAVAILABLE, and only its text names the lock.
func metLock(err error) bool {
	return hasCode(err, "LOCKED") || strings.Contains(err.Error(), "has been locked for") ||
		strings.Contains(err.Error(), "reserved by a waiting lock")
}

func first(errs ...error) error {
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}
