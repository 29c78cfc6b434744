// Package parley is a Parley client for Go 1.22 or later, for you to copy. "Write a client" in the manual
// explains its rules. A call repeats its request until its context ends, so give the context a deadline.
package parley

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

var ErrUnknownOutcome = errors.New("the write may have been applied")
var ErrGrantLost = errors.New("the grant could not be renewed")

// Error is an error response from the cluster.
type Error struct {
	Status                int
	Code, Detail, Applied string
}

func (e Error) Error() string { return fmt.Sprintf("%d %s: %s", e.Status, e.Code, e.Detail) }
func (e Error) final() bool {
	return e.Status >= 300 && e.Status < 500 && e.Status != 408 && e.Status != 429
}

// AsError returns the error response behind err, or an empty one.
func AsError(err error) (e Error) {
	errors.As(err, &e)
	return e
}

// Client is safe for concurrent use.
type Client struct {
	endpoints              []string
	root, token, tokenFile string
	http                   http.Client
	node                   atomic.Int64
}

// New reads the connection settings with a function such as os.Getenv.
func New(setting func(string) string) (*Client, error) {
	c := &Client{token: setting("PARLEY_AUTH_TOKEN"), tokenFile: setting("PARLEY_TOKEN_FILE")}
	c.endpoints = strings.Split(cmp.Or(setting("PARLEY_ENDPOINTS"), "http://127.0.0.1:7071"), ",")
	if name := setting("PARLEY_NS"); name != "" {
		c.root = "/ns/" + url.PathEscape(name)
	}
	if file := setting("PARLEY_CA"); file != "" {
		roots := x509.NewCertPool()
		if pem, err := os.ReadFile(file); !roots.AppendCertsFromPEM(pem) {
			return nil, cmp.Or(err, errors.New(file+" has no certificate"))
		}
		c.http.Transport = &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}
	}
	return c, nil
}

// Query holds a request's parameters. Empty ones are omitted.
type Query map[string]string

// Request has a percent-encoded Path. Attempt is the timeout of each attempt, 2 s by default.
type Request struct {
	Method, Path, Body string
	Query              Query
	Attempt            time.Duration
}

// Response is a 2xx response. SentAt is the start of the attempt that got it.
type Response struct {
	Header http.Header
	Body   []byte
	SentAt time.Time
}

// Do follows rules 1 and 2: it repeats a request, under one idempotency key, until it gets a final response.
func (c *Client) Do(ctx context.Context, r Request) (Response, error) {
	key := fmt.Sprintf("%016x%016x", rand.Uint64(), rand.Uint64())
	unknown, problem := false, errors.New("nothing was sent")
	for ctx.Err() == nil {
		var connected atomic.Bool
		trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
		attempt, cancel := context.WithTimeout(ctx, cmp.Or(r.Attempt, 2*time.Second))
		node, result := c.node.Load(), Response{SentAt: time.Now()}
		response, err := c.send(httptrace.WithClientTrace(attempt, trace), node, r, key)
		if err == nil {
			result.Header = response.Header
			result.Body, err = io.ReadAll(response.Body)
			response.Body.Close()
		}
		cancel()
		problem = err
		if e := AsError(err); unknown && (e.Status == 401 || e.Status == 403) {
			break // These say nothing of earlier attempts.
		} else if err == nil || e.final() {
			return result, err
		} else if connected.Load() && e.Applied != "no" {
			unknown = r.Method != "GET"
		}
		c.failOver(ctx, node)
	}
	if unknown {
		return Response{}, fmt.Errorf("%w: %v", ErrUnknownOutcome, problem)
	}
	return Response{}, fmt.Errorf("%w: %v", ctx.Err(), problem)
}

// send makes one attempt. Any status but 2xx is an Error.
func (c *Client) send(ctx context.Context, node int64, r Request, key string) (*http.Response, error) {
	query := url.Values{} // Encode sorts it, so each attempt has the same URL.
	for name, value := range r.Query {
		if value != "" {
			query.Set(name, value)
		}
	}
	target := strings.TrimSuffix(c.endpoints[node], "/") + c.root + r.Path
	target += "?" + strings.ReplaceAll(query.Encode(), "+", "%20")
	request, err := http.NewRequestWithContext(ctx, r.Method, target, strings.NewReader(r.Body))
	token := []byte(c.token)
	if err == nil && c.token == "" && c.tokenFile != "" {
		token, err = os.ReadFile(c.tokenFile)
	}
	if err != nil {
		return nil, Error{Status: 401, Code: "bad_settings", Detail: err.Error()} // Ends the retries.
	} else if len(token) > 0 {
		request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	}
	if r.Method != "GET" {
		request.Header.Set("Idempotency-Key", key)
	}
	response, err := c.http.Do(request)
	if err != nil || response.StatusCode < 300 {
		return response, err
	}
	defer response.Body.Close()
	failure := Error{Status: response.StatusCode}
	_ = json.NewDecoder(response.Body).Decode(&failure) // A proxy may send HTML.
	return nil, failure
}

// failOver leaves a node that has failed, unless another request has already left it.
func (c *Client) failOver(ctx context.Context, node int64) {
	if ctx.Err() != context.Canceled {
		c.node.CompareAndSwap(node, (node+1)%int64(len(c.endpoints)))
		sleep(ctx, 50*time.Millisecond)
	}
}

func sleep(ctx context.Context, d time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	<-ctx.Done()
}

// reply has the fields that this client reads from the responses to writes.
type reply struct {
	ID, Value       string
	Revision, Token int64
	Payload         json.RawMessage
	ValidMS         int64 `json:"valid_ms"`
	TimeoutMS       int64 `json:"timeout_ms"`
	TimeLimitMS     int64 `json:"time_limit_ms"`
	end             time.Time
}

func (c *Client) write(ctx context.Context, r Request) (result reply, err error) {
	r.Method = cmp.Or(r.Method, "POST")
	response, err := c.Do(ctx, r)
	if err == nil && len(response.Body) > 0 {
		err = json.Unmarshal(response.Body, &result)
	}
	result.end = response.SentAt.Add(time.Duration(result.ValidMS) * time.Millisecond)
	return result, err
}

func keyPath(key string) string { return "/kv/" + strings.ReplaceAll(url.PathEscape(key), "%2F", "/") }

// Put returns the write's revision. The fence may be empty.
func (c *Client) Put(ctx context.Context, key, value, fence string) (int64, error) {
	query := Query{"fence": fence}
	result, err := c.write(ctx, Request{Method: "PUT", Path: keyPath(key), Query: query, Body: value})
	return result.Revision, err
}

// Get returns an Error with the code "key_not_found" if the key does not exist.
func (c *Client) Get(ctx context.Context, key string) (value string, revision int64, err error) {
	response, err := c.Do(ctx, Request{Method: "GET", Path: keyPath(key)})
	revision, _ = strconv.ParseInt(strings.Trim(response.Header.Get("ETag"), `"`), 10, 64)
	return string(response.Body), revision, err
}

func (c *Client) Delete(ctx context.Context, key string) error {
	_, err := c.Do(ctx, Request{Method: "DELETE", Path: keyPath(key)})
	return err
}

func (c *Client) Increment(ctx context.Context, key string) (int64, error) {
	result, err := c.write(ctx, Request{Path: keyPath(key), Query: Query{"op": "incr"}})
	value, invalid := strconv.ParseInt(result.Value, 10, 64)
	return value, cmp.Or(err, invalid)
}

// Work must stop when its context ends. Pass the fence with each write that the grant protects.
type Work func(ctx context.Context, fence string) error

// WithLock waits for the lock, runs work once, and releases the lock.
func (c *Client) WithLock(ctx context.Context, name, owner string, ttl time.Duration, work Work) error {
	lock := kind{"/locks/" + url.PathEscape(name), "/acquire", "/release", name}
	return c.withGrant(ctx, lock, Query{"owner": owner}, ttl, work)
}

// WithLeadership is like WithLock, for one term as the leader.
func (c *Client) WithLeadership(ctx context.Context, name, candidate, value string, ttl time.Duration,
	work Work) error {
	election := kind{"/elections/" + url.PathEscape(name), "/campaign", "/resign", "elections/" + name}
	return c.withGrant(ctx, election, Query{"candidate": candidate, "value": value}, ttl, work)
}

type kind struct{ path, take, give, fence string }

func (c *Client) withGrant(ctx context.Context, k kind, who Query, ttl time.Duration, work Work) error {
	who["ttl"], who["wait"] = fmt.Sprint(ttl.Milliseconds(), "ms"), "24h"
	for {
		grant, err := c.write(ctx, Request{Path: k.path + k.take, Query: who, Attempt: 10 * time.Second})
		switch AsError(err).Code {
		case "grant_ended", "lock_held", "election_lost":
			continue
		}
		if err != nil {
			return err
		}
		defer c.finish(k.path+k.give, grant, ttl, "")
		return c.hold(ctx, k.path+"/renew", grant, ttl, func(ctx context.Context) error {
			return work(ctx, fmt.Sprint(k.fence, ":", grant.Token))
		})
	}
}

// finish ends a grant, even if the caller's context has ended. If it fails, the grant expires by itself.
func (c *Client) finish(path string, grant reply, ttl time.Duration, body string) error {
	ctx, cancel := context.WithTimeout(context.Background(), ttl)
	defer cancel()
	_, err := c.write(ctx, Request{Path: path, Query: Query{"token": fmt.Sprint(grant.Token)}, Body: body})
	return err
}

// hold follows rule 3: it renews a grant until work has stopped, and cancels work before the grant can end.
func (c *Client) hold(ctx context.Context, path string, grant reply, ttl time.Duration,
	work func(context.Context) error) error {
	holding, stop := context.WithCancel(context.Background()) // Cancelled work still needs its grant.
	defer stop()
	renewal := Request{Path: path, Query: Query{"token": fmt.Sprint(grant.Token)}, Attempt: ttl / 6}
	renew := func(deadline time.Time) (err error) {
		ctx, cancel := context.WithDeadline(holding, deadline)
		defer cancel()
		grant, err = c.write(ctx, renewal)
		return err
	}
	if time.Until(grant.end) < ttl/2 && renew(time.Now().Add(ttl/2)) != nil {
		return ErrGrantLost
	}
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		var err error
		for err == nil {
			sleep(holding, time.Until(grant.end)/3)
			err = renew(grant.end.Add(-ttl / 4))
		}
		cancel(fmt.Errorf("%w: %v", ErrGrantLost, err))
	}()
	err := work(ctx)
	if cause := context.Cause(ctx); errors.Is(cause, ErrGrantLost) {
		return cause
	}
	return err
}

// Change has the Type "put" or "delete".
type Change struct {
	Type, Key, Value string
	Revision         int64
}

// Watch follows rule 4: it passes each change under a prefix to apply once, in batches. If from is 0, the
// first batch is a snapshot. If changes are missing, it returns an Error with the code "compacted".
func (c *Client) Watch(ctx context.Context, prefix string, from int64, apply func([]Change)) error {
	query := Query{"prefix": prefix, "bookmarks": "1s", "snapshot": "true"}
	if from != 0 {
		query["from"], query["snapshot"] = fmt.Sprint(from), ""
	}
	for ctx.Err() == nil {
		node := c.node.Load()
		if err := c.stream(ctx, node, query, apply); AsError(err).final() {
			return err
		}
		c.failOver(ctx, node)
	}
	return ctx.Err()
}

// stream reads one connection until it fails, and keeps its position in the query.
func (c *Client) stream(ctx context.Context, node int64, query Query, apply func([]Change)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(3*time.Second, cancel)
	response, err := c.send(ctx, node, Request{Method: "GET", Path: "/watch", Query: query}, "")
	if err != nil {
		return err
	}
	defer response.Body.Close()
	var batch []Change
	for lines := json.NewDecoder(response.Body); ; silence.Reset(3 * time.Second) {
		var line struct {
			Error         *Error
			Position      string
			Revision      int64
			Items, Events []struct {
				Change
				Key64   []byte `json:"key_b64"`
				Value64 []byte `json:"value_b64"`
			}
		}
		if err := lines.Decode(&line); err != nil {
			return err
		} else if line.Error != nil {
			return *line.Error
		}
		for _, e := range append(line.Items, line.Events...) {
			key, value := e.Key+string(e.Key64), e.Value+string(e.Value64)
			revision := cmp.Or(e.Revision, line.Revision)
			batch = append(batch, Change{cmp.Or(e.Type, "put"), key, value, revision})
		}
		if line.Position != "" {
			if len(batch) > 0 || query["from"] == "" {
				apply(batch)
			}
			query["from"], batch = line.Position, nil
		}
	}
}

// Mirror passes the keys under a prefix to changed, and again after each change. Copy the map to keep it.
func (c *Client) Mirror(ctx context.Context, prefix string, changed func(map[string]string)) error {
	for {
		state := map[string]string{}
		err := c.Watch(ctx, prefix, 0, func(batch []Change) {
			for _, change := range batch {
				if state[change.Key] = change.Value; change.Type == "delete" {
					delete(state, change.Key)
				}
			}
			changed(state)
		})
		if AsError(err).Code != "compacted" { // Otherwise, take a new snapshot.
			return err
		}
	}
}

// AddTask returns the task's ID.
func (c *Client) AddTask(ctx context.Context, kind string, payload json.RawMessage) (string, error) {
	body, err := json.Marshal(map[string]any{"kind": kind, "payload": payload})
	if err != nil {
		return "", err
	}
	task, err := c.write(ctx, Request{Path: "/tasks", Body: string(body)})
	return task.ID, err
}

// Handler returns a task's result, and must stop when its context ends.
type Handler func(ctx context.Context, id string, payload json.RawMessage) (json.RawMessage, error)

// RunWorker follows rule 5: it handles one task at a time until the context ends.
func (c *Client) RunWorker(stop context.Context, kind, worker string, handler Handler) error {
	// After a stop, the claim and the handler get 3 s to finish.
	ctx, cancel := context.WithCancel(context.WithoutCancel(stop))
	defer context.AfterFunc(stop, func() { time.AfterFunc(3*time.Second, cancel) })()
	query := Query{"worker": worker, "kinds": kind, "wait": "2s"}
	for stop.Err() == nil {
		task, err := c.write(ctx, Request{Path: "/tasks/claim", Query: query, Attempt: 4 * time.Second})
		if AsError(err).final() && AsError(err).Code != "grant_ended" {
			return err
		} else if task.ID == "" {
			continue
		}
		path, ttl := "/tasks/"+url.PathEscape(task.ID), time.Duration(task.TimeoutMS)*time.Millisecond
		if task.TimeLimitMS > 0 {
			ttl = min(ttl, time.Duration(task.TimeLimitMS)*time.Millisecond)
		}
		var result json.RawMessage
		err = c.hold(ctx, path+"/heartbeat", task, ttl, func(ctx context.Context) (err error) {
			result, err = handler(ctx, task.ID, task.Payload)
			return err
		})
		if err == nil {
			if err = c.finish(path+"/complete", task, ttl, string(result)); AsError(err).Status != 413 {
				continue
			}
		}
		if ctx.Err() != nil {
			c.finish(path+"/release", task, ttl, "")
		} else {
			c.finish(path+"/fail", task, ttl, err.Error())
		}
	}
	return stop.Err()
}
