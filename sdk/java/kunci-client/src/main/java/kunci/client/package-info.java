/**
 * The client of kunci, a distributed lock service. Begin with {@link kunci.client.Client}.
 *
 * <p>No method takes or returns {@code null}. Every type but the builder may be shared between
 * threads, also virtual ones. Errors are unchecked: see {@link kunci.client.KunciException}.
 * Warnings go to the {@link System.Logger} named {@code kunci.client}.
 */
package kunci.client;
