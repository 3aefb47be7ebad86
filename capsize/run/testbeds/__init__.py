"""Where trials run: on real nodes, or in the simulator."""
