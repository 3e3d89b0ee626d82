package shim;

import java.lang.reflect.*;
import java.util.*;

/** Objects of the real broker's types whose methods are answered, by name and arity, by a plain object of ours. */
public class StandIn {
    /** An Error, so that the suites' retry loops do not wait for it to go away. */
    public static class Unreachable extends Error {
        public Unreachable(String what) {
            super(what);
            Results.unreachable = what;
        }
    }

    private static final Map<Object, Object> ANSWERS = Collections.synchronizedMap(new IdentityHashMap<>());

    /** A class must have been prepared by Patch.hollow; an interface needs nothing. */
    public static <T> T of(Class<T> type, Object answers) throws Exception {
        if (type.isInterface())
            return type.cast(Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type},
                    (self, m, args) -> answer(type, answers, m.getName(), args == null ? new Object[0] : args)));
        Field unsafe = sun.misc.Unsafe.class.getDeclaredField("theUnsafe");
        unsafe.setAccessible(true);
        return adopt(type.cast(((sun.misc.Unsafe) unsafe.get(null)).allocateInstance(type)), answers);
    }

    public static <T> T adopt(T object, Object answers) {
        ANSWERS.put(object, answers);
        return object;
    }

    public static void refuse(String what) { throw new Unreachable(what); }

    public static Object behind(Object object) { return ANSWERS.get(object); }

    public static void forgetAll() { ANSWERS.clear(); }

    public static Object call(Object self, String name, Object[] args) throws Throwable {
        return answer(self.getClass(), behind(self), name, args);
    }

    private static Object answer(Class<?> type, Object answers, String name, Object[] args) throws Throwable {
        for (Method m : answers.getClass().getMethods())
            if (m.getName().equals(name) && m.getParameterCount() == args.length) try {
                    m.setAccessible(true);
                    return m.invoke(answers, args);
                } catch (InvocationTargetException e) {
                    throw e.getCause();
                }
        throw new Unreachable(type.getSimpleName() + "." + name);
    }
}
