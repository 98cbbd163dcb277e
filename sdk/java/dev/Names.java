import java.io.IOException;
import java.lang.reflect.Constructor;
import java.lang.reflect.Executable;
import java.lang.reflect.Field;
import java.lang.reflect.Member;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.util.Arrays;
import java.util.Collections;
import java.util.Set;
import java.util.TreeSet;
import java.util.jar.JarEntry;
import java.util.jar.JarFile;
import java.util.stream.Collectors;

/**
 * Prints the public names in the jars that the arguments name, for
 * tests/programs/compatibility/java.txt. The jars and what they depend on must be on the class
 * path.
 *
 * <p>Members come with their erased types, which is how a compiled caller refers to them.
 */
final class Names {
  private final Set<String> names = new TreeSet<>();

  public static void main(String[] jars) throws IOException, ClassNotFoundException {
    Names all = new Names();
    for (String path : jars) {
      try (JarFile jar = new JarFile(path)) {
        all.addJar(jar);
      }
    }
    all.names.forEach(System.out::println);
  }

  private void addJar(JarFile jar) throws IOException, ClassNotFoundException {
    String module = jar.getManifest().getMainAttributes().getValue("Automatic-Module-Name");
    for (JarEntry entry : Collections.list(jar.entries())) {
      String file = entry.getName();
      if (!file.endsWith(".class") || file.endsWith("-info.class") || file.contains("/internal/")) {
        continue;
      }
      String name = file.substring(0, file.lastIndexOf('.')).replace('/', '.');
      Class<?> type = Class.forName(name, false, Names.class.getClassLoader());
      if (isVisible(type)) {
        names.add(name + " in module " + module);
        for (Constructor<?> constructor : type.getDeclaredConstructors()) {
          add(name, constructor, "new" + parameters(constructor));
        }
        addMembers(name, type);
      }
    }
  }

  /** Adds what {@code source} and its supertypes give to the type {@code name}. */
  private void addMembers(String name, Class<?> source) {
    if (source == null || source == Object.class) {
      return;
    }
    if (isVisible(source) && !source.getName().equals(name)) {
      names.add(name + " is " + source.getName());
    }
    if (!source.getName().startsWith("kunci.")) {
      return;
    }
    for (Field field : source.getDeclaredFields()) {
      add(name, field, field.getName() + ": " + field.getType().getTypeName());
    }
    for (Method method : source.getDeclaredMethods()) {
      String signature = method.getName() + parameters(method);
      // Every object has these, whether or not its class overrides them.
      if (!Set.of("toString()", "hashCode()", "equals(java.lang.Object)").contains(signature)) {
        add(name, method, signature + ": " + method.getReturnType().getTypeName());
      }
    }
    addMembers(name, source.getSuperclass());
    for (Class<?> implemented : source.getInterfaces()) {
      addMembers(name, implemented);
    }
  }

  private void add(String name, Member member, String text) {
    if (isVisible(member.getModifiers()) && !member.isSynthetic()) {
      names.add(name + "." + text + (Modifier.isStatic(member.getModifiers()) ? " static" : ""));
    }
  }

  private static String parameters(Executable executable) {
    return Arrays.stream(executable.getParameterTypes())
        .map(Class::getTypeName)
        .collect(Collectors.joining(", ", "(", executable.isVarArgs() ? "...)" : ")"));
  }

  private static boolean isVisible(Class<?> type) {
    Class<?> outer = type.getEnclosingClass();
    return isVisible(type.getModifiers()) && (outer == null || isVisible(outer));
  }

  private static boolean isVisible(int modifiers) {
    return Modifier.isPublic(modifiers) || Modifier.isProtected(modifiers);
  }
}
