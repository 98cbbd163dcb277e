package kunci.client;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;

/**
 * Leases in the order of a time, as a heap. The times lie side by side, because a visit to another
 * lease usually misses the processor's cache. Only growth needs memory.
 */
final class Schedule {
  /** How many places lie below each one. Four are as quick to compare as two, and halve moves. */
  private static final int CHILDREN = 4;

  private static final int UNLISTED = -1;

  private Entry[] entries = new Entry[CHILDREN];
  private long[] times = new long[CHILDREN];
  private int size;

  /** Where a lease is in one schedule. */
  static final class Entry {
    private final Lease lease;
    private int index = UNLISTED;

    Entry(Lease lease) {
      this.lease = lease;
    }
  }

  boolean isEmpty() {
    return size == 0;
  }

  Lease first() {
    return entries[0].lease;
  }

  /** The earliest time, or the largest number if there is no lease. */
  long firstAt() {
    return timeAt(0);
  }

  void set(Entry entry, long at) {
    if (entry.index == UNLISTED) {
      if (size == entries.length) {
        long[] moreTimes = Arrays.copyOf(times, 2 * size);
        entries = Arrays.copyOf(entries, 2 * size);
        times = moreTimes;
      }
      settle(entry, size++, at);
    } else if (times[entry.index] != at) {
      settle(entry, entry.index, at);
    }
  }

  void remove(Entry entry) {
    if (entry.index != UNLISTED) {
      Entry last = entries[--size];
      entries[size] = null;
      if (last != entry) {
        settle(last, entry.index, times[size]);
      }
      entry.index = UNLISTED;
    }
  }

  /** Returns a new list of the leases whose time is the limit or earlier, in no order. */
  List<Lease> upTo(long limit) {
    List<Lease> found = new ArrayList<>();
    collect(0, limit, found);
    return found;
  }

  private void collect(int root, long limit, List<Lease> found) {
    if (root < size && times[root] <= limit) {
      found.add(entries[root].lease);
      for (int child = 1; child <= CHILDREN; child++) {
        collect(CHILDREN * root + child, limit, found);
      }
    }
  }

  private long timeAt(int index) {
    return index < size ? times[index] : Long.MAX_VALUE;
  }

  /** Moves the free place up or down to where the time belongs, and puts the entry there. */
  private void settle(Entry entry, int start, long at) {
    int free = start;
    while (true) {
      int next = (free - 1) / CHILDREN;
      if (free == 0 || times[next] <= at) {
        next = earliestChild(free);
        if (at <= timeAt(next)) {
          break;
        }
      }
      put(entries[next], free, times[next]);
      free = next;
    }
    put(entry, free, at);
  }

  private int earliestChild(int parent) {
    int first = CHILDREN * parent + 1;
    int earliest = first;
    for (int child = first + 1; child < first + CHILDREN; child++) {
      if (timeAt(child) < timeAt(earliest)) {
        earliest = child;
      }
    }
    return earliest;
  }

  private void put(Entry entry, int index, long at) {
    entry.index = index;
    entries[index] = entry;
    times[index] = at;
  }
}
