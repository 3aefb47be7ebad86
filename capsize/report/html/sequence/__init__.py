"""The diagram of messages between the nodes: `page/messages.py` selects events, `assembly` makes steps of them."""
