"""Measures clusters whose nodes have a fraction of a core each, so that many fit on one machine."""
