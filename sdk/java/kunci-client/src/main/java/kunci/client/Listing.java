package kunci.client;

import java.util.List;

/**
 * The result of {@link Client#list}. It is read in pages of 1,000, so a longer one is no snapshot.
 *
 * @param locks the resources, in the order of their names' bytes
 * @param revision that of the first page: a watch from it misses no change
 */
public record Listing(List<LockInfo> locks, long revision) {}
