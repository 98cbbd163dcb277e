/**
 * The Spring Boot starter. {@link kunci.client.boot.KunciAutoConfiguration} lists its beans and
 * properties.
 */
package kunci.client.boot;
