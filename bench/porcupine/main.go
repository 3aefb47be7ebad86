// Judges histories in the format of bench/histories.py with Porcupine; prints Ok, Illegal or Unknown for each.
package main

import (
	"bufio"
	"fmt"
	"math"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

type input struct{ f, key, a, b string }

type output struct{ status, out string }

// step accepts any answer of an operation that never returned: status "u".
func step(state, in, out any) (bool, any) {
	now, op, answer := state.(string), in.(input), out.(output)
	unknown := answer.status == "u"
	switch op.f {
	case "r":
		return unknown || now == answer.out, now
	case "g":
		return unknown || "="+now == answer.out, now
	case "w", "p":
		return true, op.a
	case "a":
		return true, now + op.a
	}
	if now == op.a { // a cas that can succeed
		return answer.status != "f", op.b
	}
	return answer.status != "o", now
}

func partition(history []porcupine.Operation) [][]porcupine.Operation {
	byKey := map[string][]porcupine.Operation{}
	for _, op := range history {
		key := op.Input.(input).key
		byKey[key] = append(byKey[key], op)
	}
	parts := make([][]porcupine.Operation, 0, len(byKey))
	for _, part := range byKey {
		parts = append(parts, part)
	}
	return parts
}

func number(word string) int64 {
	value, err := strconv.ParseInt(word, 10, 64)
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	for _, path := range os.Args[1:] {
		check(path)
	}
}

func check(path string) {
	file, err := os.Open(path)
	if err != nil {
		panic(err)
	}
	defer file.Close()
	initial := "nil"
	var history []porcupine.Operation
	lines := bufio.NewScanner(file)
	lines.Buffer(make([]byte, 1<<20), 1<<26)
	for lines.Scan() {
		line := lines.Text()
		if strings.HasPrefix(line, "#") {
			if strings.Contains(line, "kind=kv") {
				initial = ""
			}
			continue
		}
		word := strings.Fields(line)
		process, call, ret := number(word[0]), number(word[5]), number(word[6])
		if ret < 0 {
			ret = math.MaxInt64
		}
		op, answer := input{word[1], word[2], word[3], word[4]}, output{word[7], word[8]}
		history = append(history, porcupine.Operation{ClientId: int(process), Input: op, Call: call, Output: answer, Return: ret})
	}
	model := porcupine.Model{Partition: partition, Init: func() any { return initial }, Step: step}
	fmt.Println(porcupine.CheckOperationsTimeout(model, history, 60*time.Second))
}
