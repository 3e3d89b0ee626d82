package shim;

import java.util.*;
import java.util.regex.*;
import javassist.*;
import javassist.bytecode.*;

/** Reads a test's byte code, with its lambdas and the helpers in its own class, for a reason not to run it. */
public class Scan {
    static final Pattern FOREIGN_HOST =
            Pattern.compile("(?s).*(pulsar|pulsar\\+ssl|https?)://(?!localhost|127\\.|%s|\u0001)\\w.*"
                    + "|(?!localhost|127\\.)[a-zA-Z][\\w.-]*:\\d{4,5}|(?!127\\.|0\\.)(\\d+\\.){3}\\d+:\\d+");

    /** `internals` matches CLASS.MEMBER. Returns null for a test that can run. */
    public static String objection(java.lang.reflect.Method test, Pattern internals) {
        try {
            return scan(ClassPool.getDefault().get(test.getDeclaringClass().getName()), test.getName(), internals,
                    new HashSet<>());
        } catch (NotFoundException | BadBytecode e) {
            throw new IllegalStateException(e);
        }
    }

    static String scan(CtClass c, String name, Pattern internals, Set<String> seen) throws BadBytecode {
        if (!seen.add(name)) return null;
        for (MethodInfo m : c.getClassFile2().getMethods()) {
            if (m.getCodeAttribute() == null || !(m.getName().equals(name) || m.getName().contains("$" + name + "$")))
                continue;
            ConstPool pool = m.getConstPool();
            for (CodeIterator code = m.getCodeAttribute().iterator(); code.hasNext();) {
                int at = code.next(), op = code.byteAt(at);
                String found = null;
                if (op == Opcode.LDC || op == Opcode.LDC_W)
                    found = host(pool, op == Opcode.LDC ? code.byteAt(at + 1) : code.u16bitAt(at + 1));
                else if (op == Opcode.INVOKEDYNAMIC)
                    found = host(pool,
                            ((BootstrapMethodsAttribute) c.getClassFile2().getAttribute(BootstrapMethodsAttribute.tag))
                                    .getMethods()[pool.getInvokeDynamicBootstrap(code.u16bitAt(at + 1))]
                                    .arguments[0]);
                else if (op >= Opcode.GETSTATIC && op <= Opcode.INVOKEINTERFACE) {
                    int ref = code.u16bitAt(at + 1);
                    String owner = pool.getClassInfo(pool.getMemberClass(ref));
                    String member = pool.getUtf8Info(pool.getNameAndTypeName(pool.getMemberNameAndType(ref)));
                    if (internals.matcher(owner + "." + member).matches())
                        found = "needs " + owner.replaceAll(".*\\.", "") + "." + member;
                    else if (owner.equals(c.getName()))
                        found = scan(c, member, internals, seen);
                }
                if (found != null) return found;
            }
        }
        return null;
    }

    static String host(ConstPool pool, int index) {
        return pool.getTag(index) == ConstPool.CONST_String && FOREIGN_HOST.matcher(pool.getStringInfo(index)).matches()
                ? "names another host"
                : null;
    }
}
