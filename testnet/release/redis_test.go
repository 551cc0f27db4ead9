package release_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	goredis "github.com/redis/go-redis/v9"
)

// redisReplies sends the commands that are the headings of the list, in order, and describes each
// RESP2 reply. {id} stands for the last reservation.
func redisReplies(t *testing.T, addr, token string, commands []section) (all []section) {
	client := goredis.NewClient(&goredis.Options{Addr: addr, Password: token, Protocol: 2})
	defer client.Close()
	var id string
	for _, command := range commands {
		var args []any
		for word := range strings.FieldsSeq(strings.Replace(command.head, "{id}", id, 1)) {
			args = append(args, word)
		}
		reply, err := client.Do(t.Context(), args...).Result()
		if err != nil {
			if !errors.As(err, new(goredis.Error)) {
				t.Fatal(err)
			}
			code, _, _ := strings.Cut(err.Error(), " ")
			reply = "error " + code
		}
		if text, ok := reply.(string); ok && args[0] == "RENEW" && err == nil {
			id, reply = text, "{id}"
		}
		list, _ := reply.([]any)
		for i, element := range list {
			if text, ok := element.(string); ok && text != "" {
				id, list[i] = text, "{id}"
			} else if n, ok := element.(int64); ok && n > 0 && i >= len(list)-2 { // the last two integers are the times until a retry and until the reset
				list[i] = "SECONDS"
			}
		}
		all = append(all, section{command.head, []string{fmt.Sprint(reply)}})
	}
	return all
}
