# Turns the README's code blocks into files of the project in the directory `project`.
#
# A Java block that declares a class becomes that class. Any other becomes a test that extends ReadmeSetting.
# A block with its own imports stays as it is. The XML blocks go to standard output.

/^```(java|xml)$/ { language = substr($0, 4); name = "ReadmeLine" NR "Test"; is_class = 0; code = ""; next }
/^```$/ { if (language == "java") write(); language = ""; next }
language == "xml" { print }
language == "java" { code = code $0 "\n"; if ($1 == "class") { name = $2; is_class = 1 } }

function write(    file, packages, i) {
    file = project "/src/test/java/" name ".java"
    split("java.sql java.time java.util java.util.concurrent kunci.client kunci.client.junit " \
        "kunci.client.shedlock net.javacrumbs.shedlock.spring.annotation org.springframework.scheduling.annotation " \
        "org.junit.jupiter.api org.junit.jupiter.api.extension", packages, " ")
    if (code !~ /^import/) {
        for (i in packages) print "import " packages[i] ".*;" > file
        print "import static org.junit.jupiter.api.Assertions.*;" > file
    }
    if (!is_class) code = "class " name " extends ReadmeSetting { @Test void runs() throws Exception {\n" code "}}"
    print code > file
    close(file)
}
