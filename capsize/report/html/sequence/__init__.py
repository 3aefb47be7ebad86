"""The diagram of messages between the nodes: `selection` selects events, `assembly` makes steps of them."""
