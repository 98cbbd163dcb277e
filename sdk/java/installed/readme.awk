# Turns the README's code blocks into files of the project in the directory `project`.
#
# A Java block that declares a class becomes that class. Any other becomes a test that extends ReadmeSetting.
# The XML blocks go to standard output.

/^```(java|xml)$/ { language = substr($0, 4); name = "ReadmeLine" NR "Test"; is_class = 0; code = ""; next }
/^```$/ { if (language == "java") write(); language = ""; next }
language == "xml" { print }
language == "java" { code = code $0 "\n"; if ($1 == "class") { name = $2; is_class = 1 } }

function write(    file, packages, i) {
    file = project "/src/test/java/" name ".java"
    split("java.nio.file java.time java.util java.util.concurrent kunci.client kunci.client.junit " \
        "kunci.client.shedlock kunci.client.spring net.javacrumbs.shedlock.core " \
        "org.junit.jupiter.api org.junit.jupiter.api.extension", packages, " ")
    for (i in packages) print "import " packages[i] ".*;" > file
    print "import static org.junit.jupiter.api.Assertions.*;" > file
    if (!is_class) code = "class " name " extends ReadmeSetting { @Test void runs() throws Exception {\n" code "}}"
    print code > file
    close(file)
}
