"""Put the times of traces and server logs on the clock of the run."""
