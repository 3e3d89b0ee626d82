package shim;

import java.util.jar.JarFile;
import javassist.*;
import javassist.bytecode.ClassFile;

/** Candidates JAR...: prints the test classes that use one of the harnesses which the shim serves. */
public class Candidates {
    public static void main(String[] jars) throws Exception {
        for (String path : jars) {
            try (JarFile jar = new JarFile(path)) {
                for (var entry : jar.stream().filter(e -> e.getName().matches("[^$]*Test\\.class")).toList()) {
                    CtClass type = ClassPool.getDefault().get(entry.getName().replace(".class", "").replace('/', '.'));
                    if (!Modifier.isAbstract(type.getModifiers()) && usesHarness(type))
                        System.out.println(type.getName());
                }
            }
        }
    }

    static boolean usesHarness(CtClass type) {
        if (type == null) return false;
        ClassFile file = type.getClassFile2();
        if (file.getConstPool().getClassNames().stream().anyMatch(name -> name.matches(Run.HARNESSES))) return true;
        return file.getSuperclass() != null && usesHarness(ClassPool.getDefault().getOrNull(file.getSuperclass()));
    }
}
