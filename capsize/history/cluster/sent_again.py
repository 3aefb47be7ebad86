"""The line `sent-again`: a scenario has sent a command again, with its request id."""

SENT_AGAIN = "sent-again"
