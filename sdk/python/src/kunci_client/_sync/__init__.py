"""The interface for threads. It hands jobs to the engine, and blocks until they are done."""
