// A load generator for topics-speed.sh. It speaks both protocols on plain sockets, and finds the
// boundaries of messages without decoding them.
//
// usage: main.go parley|inbox|nats|workqueue PORT TOPIC publish|batch|deliver CLIENTS MESSAGES BYTES
//
// It uses the nodes on PORT and the next two ports, and prints the messages per second.
package main

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	maxBatch  = 128
	maxPage   = 1000
	pageBytes = 1 << 20
)

type client interface {
	// create returns once the topic accepts messages.
	create()
	publish(body []byte, count int)
	subscribe(name string)
	// consume reads and acknowledges a page, and returns its number of messages.
	consume(name string, limit int) int
}

type socket struct {
	*bufio.ReadWriter
	topic  string
	buffer []byte
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func number(text string) int {
	value, err := strconv.Atoi(strings.TrimSpace(text))
	check(err)
	return value
}

func (s *socket) line() string {
	line, err := s.ReadString('\n')
	check(err)
	return line
}

func (s *socket) read(count int) []byte {
	if cap(s.buffer) < count {
		s.buffer = make([]byte, count)
	}
	_, err := io.ReadFull(s, s.buffer[:count])
	check(err)
	return s.buffer[:count]
}

type parley struct{ socket }

func (p *parley) call(line string, body []byte) []byte {
	fmt.Fprintf(p, "%s HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n", line, len(body))
	p.Write(body)
	check(p.Flush())
	status, length := p.line(), 0
	for field := p.line(); len(field) > 2; field = p.line() {
		if strings.HasPrefix(field, "Content-Length:") {
			length = number(field[len("Content-Length:"):])
		}
	}
	response := p.read(length)
	if !strings.HasPrefix(status, "HTTP/1.1 20") {
		log.Fatalf("%s: %s", line, response)
	}
	return response
}

func (p *parley) create() {}

func (p *parley) publish(body []byte, count int) {
	if count == 1 {
		p.call("POST /topics/"+p.topic, body)
		return
	}
	steps := strings.Repeat(fmt.Sprintf(`,{"publish":{"topic":"%s","body":"%s"}}`, p.topic, body), count)
	p.call("POST /txn", []byte(`{"then":[`+steps[1:]+`]}`))
}

func (p *parley) subscribe(name string) { p.call("PUT /topics/"+p.topic+"/subscribers/"+name, nil) }

func (p *parley) consume(name string, limit int) int {
	path := "/topics/" + p.topic + "/subscribers/" + name
	page := p.call(fmt.Sprintf("GET %s/messages?limit=%d&wait=10s", path, limit), nil)
	count := bytes.Count(page, []byte(`"body":`))
	last := page[bytes.LastIndex(page, []byte(`"offset":`))+len(`"offset":`):]
	p.call("POST "+path+"/ack?offset="+string(last[:bytes.IndexByte(last, ',')]), nil)
	return count
}

// inbox uses a participant in place of a topic, and has one reader.
type inbox struct{ parley }

func (p *inbox) create() { p.call("PUT /participants/"+p.topic+"?ttl=1h", nil) }

func (p *inbox) publish(body []byte, count int) {
	if count == 1 {
		p.call("POST /messages/"+p.topic, body)
		return
	}
	list := strings.Repeat(fmt.Sprintf(`,{"to":"%s","body":"%s"}`, p.topic, body), count)
	p.call("POST /messages", []byte("["+list[1:]+"]"))
}

func (p *inbox) subscribe(string) {}

func (p *inbox) consume(_ string, limit int) int {
	return bytes.Count(p.call(fmt.Sprintf("GET /inbox/%s?max=%d&wait=10s&ack=auto", p.topic, limit), nil), []byte(`"body":`))
}

type nats struct {
	socket
	inbox string
	// A work queue deletes what is acknowledged, as an inbox does. It needs an acknowledgement for each message.
	isWorkQueue bool
}

func (n *nats) send(subject string, body []byte) {
	fmt.Fprintf(n, "PUB %s %s %d\r\n", subject, n.inbox, len(body))
	n.Write(body)
	n.WriteString("\r\n")
}

// receive returns the next message's reply subject and payload.
func (n *nats) receive() (string, []byte) {
	for {
		check(n.Flush())
		switch fields := strings.Fields(n.line()); fields[0] {
		case "MSG":
			return fields[3], n.read(number(fields[len(fields)-1]) + 2)
		case "PING":
			n.WriteString("PONG\r\n")
		case "-ERR":
			log.Fatal(fields)
		}
	}
}

func (n *nats) confirm() {
	if _, response := n.receive(); bytes.Contains(response, []byte(`"error"`)) {
		log.Fatalf("%s", response)
	}
}

func (n *nats) create() {
	config := `{"name":"` + n.topic + `","num_replicas":3,"storage":"file"`
	if n.isWorkQueue {
		config += `,"retention":"workqueue"`
	}
	n.send("$JS.API.STREAM.CREATE."+n.topic, []byte(config+"}"))
	n.confirm()
}

func (n *nats) publish(body []byte, count int) {
	for i := 0; i < count; i++ {
		n.send(n.topic, body)
	}
	for i := 0; i < count; i++ {
		n.confirm()
	}
}

func (n *nats) subscribe(name string) {
	policy := "all"
	if n.isWorkQueue {
		policy = "explicit"
	}
	config := `"config":{"durable_name":"` + name + `","ack_policy":"` + policy + `"}`
	n.send("$JS.API.CONSUMER.DURABLE.CREATE."+n.topic+"."+name, []byte(`{"stream_name":"`+n.topic+`",`+config+`}`))
	n.confirm()
}

func (n *nats) consume(name string, limit int) int {
	n.send("$JS.API.CONSUMER.MSG.NEXT."+n.topic+"."+name, []byte(fmt.Sprintf(`{"batch":%d}`, limit)))
	replies := make([]string, limit)
	for i := range replies {
		replies[i], _ = n.receive()
	}
	if n.isWorkQueue {
		for _, reply := range replies[:limit-1] {
			fmt.Fprintf(n, "PUB %s 4\r\n+ACK\r\n", reply)
		}
	}
	n.send(replies[limit-1], []byte("+ACK"))
	n.confirm()
	return limit
}

func connect(system string, port int, topic string, id int) client {
	connection, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port+id%3))
	check(err)
	check(connection.SetDeadline(time.Now().Add(3 * time.Minute)))
	stream := bufio.NewReadWriter(bufio.NewReaderSize(connection, 64<<10), bufio.NewWriterSize(connection, 64<<10))
	if system == "parley" {
		return &parley{socket{ReadWriter: stream, topic: topic}}
	}
	if system == "inbox" {
		return &inbox{parley{socket{ReadWriter: stream, topic: topic}}}
	}
	n := &nats{socket{ReadWriter: stream, topic: topic}, fmt.Sprintf("_INBOX.%d.%d", os.Getpid(), id), system == "workqueue"}
	fmt.Fprintf(n, "CONNECT {\"verbose\":false}\r\nSUB %s 1\r\n", n.inbox)
	check(n.Flush())
	return n
}

func smaller(a, b int) int {
	if a < b {
		return a
	}
	return b
}

func main() {
	system, port, topic, mode := os.Args[1], number(os.Args[2]), os.Args[3], os.Args[4]
	clients, count := make([]client, number(os.Args[5])), number(os.Args[6])
	body := bytes.Repeat([]byte("x"), number(os.Args[7]))
	name := func(id int) string { return fmt.Sprintf("s%d-%d", os.Getpid(), id) }
	for id := range clients {
		clients[id] = connect(system, port, topic, id)
		if mode == "deliver" {
			clients[id].subscribe(name(id))
		} else if id == 0 {
			clients[id].create()
		}
	}
	// Every subscriber gets all messages, whereas publishers divide them.
	share, size := count/len(clients), 1
	if mode == "deliver" {
		share, size = count, smaller(maxPage, pageBytes/len(body))
	} else if mode == "batch" {
		size = smaller(maxBatch, pageBytes/len(body))
	}
	var group sync.WaitGroup
	start := time.Now()
	for id, c := range clients {
		group.Add(1)
		go func(id int, c client) {
			defer group.Done()
			for left := share; left > 0; {
				step := smaller(size, left)
				if mode == "deliver" {
					step = c.consume(name(id), step)
				} else {
					c.publish(body, step)
				}
				left -= step
			}
		}(id, c)
	}
	group.Wait()
	fmt.Printf("%.0f\n", float64(share*len(clients))/time.Since(start).Seconds())
}
