package holdfast

import (
	"encoding/json"
	"errors"
	"net/http"
)

// keysAnswer is a response about keys: a key, a page of keys or events, or a transaction's outcome.
// Its fields hide those of answer that have the same name but another type.
type keysAnswer struct {
	*answer
	Key          string
	Value        keyBytes
	Revision     uint64 `json:",string"`
	Upto         uint64 `json:",string"`
	RulesVersion string
	Items        []pageItem
	Succeeded    bool
	Results      []putResult
}

// pageItem is a key or an event.
type pageItem struct {
	Key         string
	Type, Name  string // of an event
	Value       keyBytes
	ValueBase64 []byte // an event's value, if that is not UTF-8
	Revision    uint64 `json:",string"`
}

func (i pageItem) value() string {
	if i.ValueBase64 != nil {
		return string(i.ValueBase64)
	}
	return string(i.Value)
}

// keyBytes is a key's value. In JSON it is a string, or {"base64":...} if it is not UTF-8.
type keyBytes string

func (b *keyBytes) UnmarshalJSON(text []byte) error {
	if text[0] != '{' {
		return json.Unmarshal(text, (*string)(b))
	}
	var binary struct{ Base64 []byte }
	err := json.Unmarshal(text, &binary)
	*b = keyBytes(binary.Base64)
	return err
}

// putResult is the result of one operation. It is empty for a delete, whose result is a boolean.
type putResult struct {
	Key      string
	Revision uint64 `json:",string"`
}

func (r *putResult) UnmarshalJSON(text []byte) error {
	if text[0] != '{' {
		return nil
	}
	type withoutMethods putResult
	return json.Unmarshal(text, (*withoutMethods)(r))
}

// keysRead returns a read whose attempt fails if its response is incomplete. An empty response
// must not look like an empty list.
func keysRead(path string, isComplete func(*keysAnswer) bool) request {
	return request{method: http.MethodGet, path: path, ttl: defaultTTL, isAboutKeys: true,
		check: func(got *answer) error {
			if got.Error == nil && !isComplete(got.keys) {
				return errors.New("the response doesn't describe the requested keys")
			}
			return nil
		}}
}
