package deploy_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"time"
)

// provider stands in for OpenAI, vLLM and Anthropic. Each response has 100 input and 400 output
// tokens, most of them hidden reasoning. A prompt names its customer as "org=NAME", and "slow=300"
// delays the response by 300 ms.
type provider struct {
	mu     sync.Mutex // guards the rest
	tokens map[string]int
	calls  int
}

type fields = map[string]any

var (
	orgInPrompt  = regexp.MustCompile(`org=([\w-]+)`)
	slowInPrompt = regexp.MustCompile(`slow=(\d+)`)
)

func (p *provider) used(org string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.tokens[org]
}

// record bills a request, and returns an ID for its answer.
func (p *provider) record(body []byte, tokens int) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if org := orgInPrompt.FindSubmatch(body); org != nil {
		p.tokens[string(org[1])] += tokens
	}
	p.calls++
	return fmt.Sprint("answer-", p.calls)
}

func (p *provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var request struct {
		Model         string
		Stream        bool
		StreamOptions struct {
			IncludeUsage bool `json:"include_usage"`
		} `json:"stream_options"`
	}
	body, _ := io.ReadAll(r.Body) // a partial body is invalid JSON
	if err := json.Unmarshal(body, &request); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	if request.Model == "down" {
		http.Error(w, "this model always fails", http.StatusInternalServerError)
		return
	}
	if slow := slowInPrompt.FindSubmatch(body); slow != nil {
		pause, _ := time.ParseDuration(string(slow[1]) + "ms")
		time.Sleep(pause)
	}
	var whole fields
	var events []fields
	switch path := r.URL.Path; {
	case strings.HasSuffix(path, "/embeddings"):
		p.record(body, 100)
		whole = fields{"object": "list", "model": request.Model, "usage": fields{"prompt_tokens": 100, "total_tokens": 100},
			"data": []fields{{"object": "embedding", "index": 0, "embedding": []float64{0.5}}}}
	case strings.HasSuffix(path, "/responses"):
		whole, events = responsesAnswer(p.record(body, 500), request.Model)
	case strings.HasSuffix(path, "/messages"):
		whole, events = messagesAnswer(p.record(body, 500), request.Model)
	default:
		whole, events = completionsAnswer(p.record(body, 500), request.Model, strings.Contains(path, "/chat/"), request.StreamOptions.IncludeUsage)
	}
	if !request.Stream {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(whole) // the client notices a failure
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	for _, event := range events {
		if kind := event["type"]; kind != nil {
			fmt.Fprintf(w, "event: %s\n", kind)
		}
		text, _ := json.Marshal(event)
		fmt.Fprintf(w, "data: %s\n\n", text)
	}
	if events[0]["type"] == nil {
		fmt.Fprint(w, "data: [DONE]\n\n")
	}
}

// completionsAnswer reports the usage of a stream only on request, in a last chunk without choices.
func completionsAnswer(id, model string, chat, includeUsage bool) (whole fields, events []fields) {
	usage := fields{"prompt_tokens": 100, "completion_tokens": 400, "total_tokens": 500}
	message := fields{"role": "assistant", "content": "some words"}
	answer := func(object string, choices ...fields) fields {
		if !chat {
			object = "text_completion"
		}
		return fields{"id": id, "object": object, "created": 1, "model": model, "choices": append([]fields{}, choices...)}
	}
	if chat {
		whole = answer("chat.completion", fields{"index": 0, "message": message, "finish_reason": "stop"})
		events = []fields{
			answer("chat.completion.chunk", fields{"index": 0, "delta": message}),
			answer("chat.completion.chunk", fields{"index": 0, "delta": fields{}, "finish_reason": "stop"}),
		}
	} else {
		whole = answer("", fields{"index": 0, "text": "some words", "finish_reason": "stop"})
		events = []fields{answer("", fields{"index": 0, "text": "some words"}), answer("", fields{"index": 0, "text": "", "finish_reason": "stop"})}
	}
	whole["usage"] = usage
	if includeUsage {
		last := answer("chat.completion.chunk")
		last["usage"] = usage
		events = append(events, last)
	}
	return whole, events
}

func responsesAnswer(id, model string) (whole fields, events []fields) {
	text := fields{"type": "output_text", "text": "some words", "annotations": []fields{}}
	item := fields{"type": "message", "id": "msg-" + id, "status": "completed", "role": "assistant", "content": []fields{text}}
	started := fields{"id": id, "object": "response", "created_at": 1, "model": model, "status": "in_progress", "output": []fields{}}
	whole = fields{"id": id, "object": "response", "created_at": 1, "model": model, "status": "completed", "output": []fields{item},
		"usage": fields{"input_tokens": 100, "output_tokens": 400, "total_tokens": 500}}
	return whole, []fields{
		{"type": "response.created", "response": started},
		{"type": "response.output_item.added", "output_index": 0, "item": item},
		{"type": "response.output_text.delta", "item_id": item["id"], "output_index": 0, "content_index": 0, "delta": "some words"},
		{"type": "response.output_item.done", "output_index": 0, "item": item},
		{"type": "response.completed", "response": whole},
	}
}

func messagesAnswer(id, model string) (whole fields, events []fields) {
	message := func(content []fields, output int) fields {
		return fields{"id": id, "type": "message", "role": "assistant", "model": model, "content": content, "stop_reason": "end_turn",
			"usage": fields{"input_tokens": 100, "output_tokens": output}}
	}
	return message([]fields{{"type": "text", "text": "some words"}}, 400), []fields{
		{"type": "message_start", "message": message([]fields{}, 1)},
		{"type": "content_block_start", "index": 0, "content_block": fields{"type": "text", "text": ""}},
		{"type": "content_block_delta", "index": 0, "delta": fields{"type": "text_delta", "text": "some words"}},
		{"type": "content_block_stop", "index": 0},
		{"type": "message_delta", "delta": fields{"stop_reason": "end_turn"}, "usage": fields{"output_tokens": 400}},
		{"type": "message_stop"},
	}
}
