// SPDX-License-Identifier: Apache-2.0

package kv

import (
	"bytes"
	"encoding"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/url"
	"reflect"
	"strings"
	"time"
	"unicode/utf8"
)

// params are the query or the headers of a request. An empty value is not sent.
type params map[string]string

// object is the JSON body of a request.
type object map[string]any

// with returns a copy that also has this parameter.
func (p params) with(name, value string) params {
	all := params{}
	for n, v := range p {
		all[n] = v
	}
	all[name] = value
	return all
}

// text is only for fields that this package has made, which can always be encoded.
func (o object) text() []byte {
	text, err := json.Marshal(o)
	if err != nil {
		panic(err)
	}
	return text
}

func flag(value bool) string {
	if value {
		return "true"
	}
	return ""
}

func milliseconds(d time.Duration) int64 { return (d + time.Millisecond - 1).Milliseconds() }

// A number without a unit counts nanoseconds. A year in seconds, or a day in milliseconds, is then
// shorter than this.
const unitlessBelow = 100 * time.Millisecond

func checkTTL(ttl time.Duration) error {
	if ttl <= 0 || ttl >= unitlessBelow || ttl%time.Millisecond == 0 {
		return nil
	}
	const text = "the TTL is only %v, because a number counts nanoseconds; write %d*time.Second, " +
		"or whole milliseconds"
	return fail(ErrInvalid, "INVALID", fmt.Sprintf(text, ttl, int64(ttl)))
}

func target(path, key string, query params) string {
	values := url.Values{}
	for name, value := range query {
		if value != "" {
			values.Set(name, value)
		}
	}
	whole := strings.TrimSuffix(path+url.QueryEscape(key)+"?"+values.Encode(), "?")
	return strings.ReplaceAll(whole, "+", "%20")
}

// encode prepares a word for JSON, which would put bytes in base64 and replace invalid UTF-8.
func encode(word any) any {
	switch word := word.(type) {
	case string:
		if !utf8.ValidString(word) {
			return params{"hex": hex.EncodeToString([]byte(word))}
		}
		return word
	case time.Duration:
		return TTL(word).value
	case Option:
		return params{word.name: word.value}
	case json.Marshaler, encoding.TextMarshaler, json.Number:
		return word
	}
	switch value := reflect.ValueOf(word); {
	case value.Kind() == reflect.String:
		return encode(value.String())
	case value.Kind() == reflect.Slice && value.Type().Elem().Kind() == reflect.Uint8:
		return encode(string(value.Bytes()))
	case value.Kind() == reflect.Pointer && !value.IsNil():
		return encode(value.Elem().Interface())
	}
	return word
}

// data is a key or a value in JSON: text, or any bytes in hex. Null leaves it nil.
type data []byte

func (d *data) UnmarshalJSON(text []byte) (err error) {
	// The decoder has checked the text, and would pass over it twice more for the usual forms.
	if text[0] == '"' && bytes.IndexByte(text, '\\') < 0 {
		*d = append(data{}, text[1:len(text)-1]...)
		return nil
	}
	if digits := bytes.TrimPrefix(text, []byte(`{"hex":"`)); len(digits) < len(text) {
		digits = bytes.TrimSuffix(digits, []byte(`"}`))
		*d = make(data, len(digits)/2)
		if _, err = hex.Decode(*d, digits); err == nil {
			return nil
		}
	}
	var value struct{ Hex string }
	if text[0] == '"' {
		err = json.Unmarshal(text, &value.Hex)
		*d = append(data{}, value.Hex...)
	} else if err = json.Unmarshal(text, &value); err == nil && text[0] == '{' {
		*d, err = hex.DecodeString(value.Hex)
	}
	return err
}
