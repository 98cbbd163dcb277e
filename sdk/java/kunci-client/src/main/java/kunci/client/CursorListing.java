package kunci.client;

import java.util.List;

/**
 * The result of {@link Client#listWithCursor}. Like a {@link Listing}, it is read in pages.
 *
 * @param locks the resources, in the order of their names' bytes
 * @param cursor an opaque text: {@linkplain Client#watch(String, String) a watch from it} misses no
 *     change
 */
public record CursorListing(List<LockInfo> locks, String cursor) {}
