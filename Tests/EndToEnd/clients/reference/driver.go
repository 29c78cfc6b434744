// The driver of the Go reference client. See ../README.md.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"driver/parley"
)

type fields = map[string]any

type request struct {
	ID, Under, Target, From                        int64
	Op, Key, Name, Prefix, Kind, Candidate, Worker string
	Value                                          []byte
	Payload                                        json.RawMessage
	TTL                                            time.Duration `json:"ttl_ms"`
	Stop                                           time.Duration `json:"stop_ms"`
}

var (
	client          *parley.Client
	timeout         time.Duration
	running, fences sync.Map
	output          sync.Mutex
)

func (r request) emit(name string, value any) {
	output.Lock()
	defer output.Unlock()
	json.NewEncoder(os.Stdout).Encode(fields{"id": r.ID, name: value})
}

func (r request) stopSlowly() {
	if r.Stop > 0 {
		time.Sleep(r.Stop * time.Millisecond)
		r.emit("event", fields{"stopped": true})
	}
}

func (r request) hold(ctx context.Context, fence string) error {
	fences.Store(r.ID, fence)
	r.emit("event", fields{"token": json.Number(fence[strings.LastIndex(fence, ":")+1:])})
	<-ctx.Done()
	r.stopSlowly()
	return ctx.Err()
}

func (r request) handle(ctx context.Context, id string, payload json.RawMessage) (json.RawMessage, error) {
	r.emit("event", fields{"started": id})
	if number, err := strconv.Atoi(string(payload)); err == nil {
		return json.Marshal(number * number)
	}
	var task struct {
		Sleep time.Duration `json:"sleep_ms"`
		Fail  bool
		Large int
	}
	if err := json.Unmarshal(payload, &task); err != nil {
		return nil, err
	}
	select {
	case <-time.After(task.Sleep * time.Millisecond):
	case <-ctx.Done():
		r.emit("event", fields{"cancelled": id})
		r.stopSlowly()
		return nil, ctx.Err()
	}
	if task.Fail {
		return nil, errors.New("the payload asks for a failure")
	} else if task.Large > 0 {
		return json.Marshal(strings.Repeat("x", 200_000))
	}
	return json.Marshal(1)
}

func (r request) run(ctx context.Context) (fields, error) {
	call, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	switch r.Op {
	case "put":
		fence, _ := fences.LoadOrStore(r.Under, "")
		revision, err := client.Put(call, r.Key, string(r.Value), fence.(string))
		return fields{"revision": revision}, err
	case "get":
		value, revision, err := client.Get(call, r.Key)
		if parley.AsError(err).Code == "key_not_found" {
			return fields{}, nil
		}
		return fields{"value": []byte(value), "revision": revision}, err
	case "delete":
		return fields{}, client.Delete(call, r.Key)
	case "increment":
		number, err := client.Increment(call, r.Key)
		return fields{"number": number}, err
	case "add_task":
		id, err := client.AddTask(call, r.Kind, r.Payload)
		return fields{"task": id}, err
	case "stop":
		stop, _ := running.Load(r.Target)
		stop.(context.CancelFunc)()
		return fields{}, nil
	case "lock":
		return fields{}, client.WithLock(ctx, r.Name, "driver", r.TTL*time.Millisecond, r.hold)
	case "elect":
		return fields{}, client.WithLeadership(ctx, r.Name, r.Candidate, "", r.TTL*time.Millisecond, r.hold)
	case "work":
		return fields{}, client.RunWorker(ctx, r.Kind, r.Worker, r.handle)
	case "watch":
		return fields{}, client.Watch(ctx, r.Prefix, r.From, func(batch []parley.Change) {
			for _, change := range batch {
				event := fields{"type": change.Type, "key": change.Key, "revision": change.Revision}
				if change.Type == "put" {
					event["value"] = []byte(change.Value)
				}
				r.emit("event", event)
			}
		})
	case "mirror":
		return fields{}, client.Mirror(ctx, r.Prefix, func(state map[string]string) {
			items := fields{}
			for key, value := range state {
				items[key] = []byte(value)
			}
			r.emit("event", fields{"items": items})
		})
	}
	return nil, fmt.Errorf("no such operation: %s", r.Op)
}

func main() {
	var err error
	if client, err = parley.New(os.Getenv); err != nil {
		log.Fatal(err)
	}
	timeout, _ = time.ParseDuration(cmp.Or(os.Getenv("PARLEY_TIMEOUT"), "10s"))
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var r request
		if err := input.Decode(&r); err != nil {
			log.Fatal(err)
		}
		ctx, stop := context.WithCancel(context.Background())
		running.Store(r.ID, stop)
		go func() {
			switch result, err := r.run(ctx); {
			case err == nil || ctx.Err() != nil:
				r.emit("result", result)
			case errors.Is(err, parley.ErrUnknownOutcome):
				r.emit("error", "outcome_unknown")
			case errors.Is(err, parley.ErrGrantLost):
				r.emit("error", "lost")
			case errors.Is(err, context.DeadlineExceeded):
				r.emit("error", "unavailable")
			default:
				r.emit("error", cmp.Or(parley.AsError(err).Code, err.Error()))
			}
		}()
	}
}
