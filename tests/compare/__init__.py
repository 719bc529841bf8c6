"""Measures Waymark beside Kafka, and under a long load. tests/compare.sh runs it; docs/benchmarks.md has the method."""
