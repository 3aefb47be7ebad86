"""What capsize asks the nodes and their hosts for the checkers, apart from requests and polls."""
