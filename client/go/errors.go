// SPDX-License-Identifier: Apache-2.0

package kv

import "errors"

// These are the kinds of an [Error], for errors.Is. The last five also match ErrNotExecuted.
var (
	ErrInDoubt     = errors.New("in doubt")     // Executed once or not at all, and may still be.
	ErrResultsLost = errors.New("results lost") // Executed once, but the gateway has lost the results.
	ErrGap         = errors.New("gap")          // A watch has missed changes; read the keys again.
	ErrNotExecuted = errors.New("not executed") // The request has changed nothing, and never will.
	ErrUnavailable = errors.New("unavailable")  // No gateway could serve the request in time.
	ErrConflict    = errors.New("conflict")     // A condition, step or procedure failed, or a key is locked.
	ErrLost        = errors.New("lost")         // The lock, lease, leadership or snapshot has ended.
	ErrDenied      = errors.New("denied")       // The password is wrong, or the user lacks the right.
	ErrInvalid     = errors.New("invalid")      // The request is malformed or too large.
)

// Error is a failed request. Code names the cause, such as LOCKED.
type Error struct {
	Kind       error
	Code, Text string
	cause      error
}

func (e *Error) Error() string { return "kv: " + e.Kind.Error() + ": " + e.Code + ": " + e.Text }

// Unwrap returns the error of the network or the context, if there is one.
func (e *Error) Unwrap() error { return e.cause }

// Is reports whether the error is of this kind.
func (e *Error) Is(kind error) bool {
	return kind == e.Kind || kind == ErrNotExecuted && e.Kind != ErrInDoubt && e.Kind != ErrResultsLost && e.Kind != ErrGap
}

func hasCode(err error, code string) bool {
	var e *Error
	return errors.As(err, &e) && e.Kind != ErrInDoubt && e.Code == code
}
