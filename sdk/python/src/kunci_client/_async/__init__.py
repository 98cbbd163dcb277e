"""The interface for asyncio. It hands jobs to the engine, and awaits them."""
