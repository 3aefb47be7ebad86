"""Adapters: one module for each system under test, some with a `…_client` module. etcd and NATS have packages.

To write your own, read docs/how-to/test-your-server.md, then a small adapter such as `antietcd`.
"""
