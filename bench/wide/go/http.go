// This file calls the HTTP interface.

package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"io"
	"log"
	"maps"
	"net/http"
	"net/url"
	"strings"
)

type object = map[string]any

var web = http.Client{Transport: &http.Transport{TLSClientConfig: secured, MaxIdleConnsPerHost: 1024}}

// open returns the body of a response with the status 200.
func open(method, path string, body io.Reader) io.ReadCloser {
	request := must(http.NewRequest(method, "http://"+endpoints[0]+path, body))
	request.Header.Set("Content-Type", "application/json")
	if secured != nil {
		request.URL.Scheme = "https"
		request.Header.Set("Authorization", "Bearer "+token)
	}
	response := must(web.Do(request))
	if response.StatusCode != http.StatusOK {
		log.Fatalf("%s %s got %s: %s", method, path, response.Status, must(io.ReadAll(response.Body)))
	}
	return response.Body
}

// post sends the fields of both objects.
func post(path string, fields, more object) (answer object) {
	maps.Copy(fields, more)
	body := open("POST", path, bytes.NewReader(must(json.Marshal(fields))))
	defer body.Close()
	check(json.Unmarshal(must(io.ReadAll(body)), &answer))
	return answer
}

func lockPath(name string) string { return "/locks/" + url.PathEscape(name) }

func acquire(path string, mode object) object {
	return post(path+"/acquire", object{"clientId": "bench", "requestId": unique(), "waitTimeoutMs": 15000}, mode)
}

func onHTTP(kind, name string) func() {
	cycle := func(name string, mode, outcome object) {
		post(lockPath(name)+"/release", object{"leaseId": acquire(lockPath(name), mode)["leaseId"]}, outcome)
	}
	if kind == "watch" {
		events := bufio.NewReader(open("GET", "/events?prefix="+url.QueryEscape(name+"/"), nil))
		return func() {
			cycle(name+"/watched", nil, nil)
			for must(events.ReadString('\n')) != "event: released\n" {
			}
		}
	}
	pool := object{"resources": poolOf(name), "any": 1}
	return map[string]func(){
		"lock":      func() { cycle(name, nil, nil) },
		"shared":    func() { cycle(name, object{"mode": "shared"}, nil) },
		"semaphore": func() { cycle(name, object{"permits": 1, "permitsOf": 1000}, nil) },
		"job":       func() { cycle(name+unique(), object{"everyMs": 86_400_000}, object{"done": true}) },
		"pool": func() {
			grant := acquire("", pool)
			post(lockPath(grant["resources"].([]any)[0].(string))+"/release", object{"leaseId": grant["leaseId"]}, nil)
		},
		"session": func() {
			secret := newSecret()
			session := post("/sessions", object{"secret": secret, "clientId": "bench"}, nil)["sessionId"].(string)
			acquire(lockPath(name), object{"sessionId": session, "sessionSecret": secret})
			post("/sessions/"+session+"/end", object{"secret": secret}, nil)
		},
	}[kind]
}

// onPaths reads some paths, which commas separate, as one operation.
func onPaths(paths, _ string) func() {
	return func() {
		for path := range strings.SplitSeq(paths, ",") {
			body := open("GET", path, nil)
			must(io.Copy(io.Discard, body))
			check(body.Close())
		}
	}
}
