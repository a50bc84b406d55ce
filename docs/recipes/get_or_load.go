// Stampede protection over plain HTTP. Copy this file, and set base to the address of a router.

package cache

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
)

const base = "http://localhost:8000/api/cache"

func call(method, path, token string, item, answer any) error {
	var body bytes.Buffer
	if item != nil {
		if err := json.NewEncoder(&body).Encode(item); err != nil {
			return err
		}
	}
	request, err := http.NewRequest(method, base+path, &body)
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	if token != "" {
		request.Header.Set("If-Match", `"`+token+`"`)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s %s: %s", method, path, response.Status)
	}
	return json.NewDecoder(response.Body).Decode(answer)
}

func GetOrLoad[T any](key string, ttl int, load func() (T, error)) (value T, err error) {
	var answer, ignored struct {
		Found bool
		Token string
		Item  struct{ Value json.RawMessage } `json:"cache_item"`
	}
	name := url.PathEscape(key)
	for peek := ""; !answer.Found && answer.Token == ""; peek = "&peek=true" {
		if err = call("GET", "/get/"+name+"?stale=true&lease=30&wait=20000"+peek, "", nil, &answer); err != nil {
			return value, err
		}
	}
	if answer.Token != "" {
		// If this fails, the lease has ended already, or will end by itself.
		release := func() { _ = call("DELETE", "/delete/"+name, answer.Token, nil, &ignored) }
		if value, err = load(); err == nil {
			item := map[string]any{"key": key, "value": value, "ttl": ttl, "stale_ttl": ttl}
			// A value that was not stored is still good for this caller.
			if call("POST", "/set", answer.Token, item, &ignored) != nil {
				release()
			}
			return value, nil
		}
		if !answer.Found {
			release()
			return value, err
		}
	}
	err = json.Unmarshal(answer.Item.Value, &value)
	return value, err
}
