package main

// latestCache remembers the newest message by stream and subject.
type latestCache map[string]map[string]reply

func (c latestCache) latest(name, subject string, s *stream) reply {
	if answer, ok := c[name][subject]; ok {
		return answer
	}
	answer := s.latest(subject)
	if answer.Status == statusOK {
		if c[name] == nil {
			c[name] = map[string]reply{}
		}
		c[name][subject] = answer
	}
	return answer
}
