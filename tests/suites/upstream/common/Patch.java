package shim;

import java.nio.file.*;
import java.util.*;
import javassist.*;
import javassist.expr.*;

/** Patch RULES FOLDER: writes changed copies of a few published classes, to go first on the class path. */
public class Patch {
    public static void main(String[] args) throws Exception {
        Set<CtClass> changed = new HashSet<>();
        for (String line : Files.readString(Path.of(args[0])).replaceAll("\n +", " ").split("\n")) {
            if (line.isBlank() || line.startsWith("#")) continue;
            String[] rule = line.split(" +", 4);
            CtClass c = ClassPool.getDefault().get(rule[1]);
            changed.add(c);
            if (rule[0].equals("hollow"))
                hollow(c);
            else if (rule[0].equals("call"))
                replaceCalls(c, rule[2], rule[3]);
            else
                edit(c, rule[0], rule[2], rule[3]);
        }
        for (CtClass c : changed) c.writeFile(args[1]);
    }

    static void hollow(CtClass c) throws Exception {
        for (CtMethod m : c.getDeclaredMethods())
            if ((m.getModifiers() & (Modifier.STATIC | Modifier.ABSTRACT | Modifier.PRIVATE)) == 0) try {
                    m.insertBefore("if (shim.StandIn.behind($0) != null) return ($r) shim.StandIn.call($0, \""
                            + m.getName() + "\", $args);");
                } catch (CannotCompileException e) {
                    System.err.println("unchanged: " + m.getLongName());
                }
    }

    static void replaceCalls(CtClass c, String names, String code) throws Exception {
        List<String> found = new ArrayList<>();
        c.instrument(new ExprEditor() {
            public void edit(MethodCall call) throws CannotCompileException {
                if (!(call.getClassName() + "." + call.getMethodName()).matches(names)) return;
                found.add(call.getMethodName());
                call.replace(code);
            }
        });
        if (found.isEmpty()) throw new NotFoundException(c.getName() + " calls no " + names);
    }

    static void edit(CtClass c, String how, String names, String code) throws Exception {
        int found = 0;
        for (CtBehavior m : c.getDeclaredBehaviors()) {
            if (!m.getMethodInfo().getName().matches(names)) continue;
            found++;
            switch (how) {
                case "body" -> m.setBody(code);
                case "before" -> m.insertBefore(code);
                default -> m.insertAfter(code);
            }
        }
        if (found == 0) throw new NotFoundException(c.getName() + "." + names);
    }
}
