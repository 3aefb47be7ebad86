"""What the nodes' traces add to an anomaly. Each module answers one question; `diagnosis.diagnose` asks them."""
