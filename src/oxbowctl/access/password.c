// password.c - reads a password without showing it.
#include <ctype.h>
#include <signal.h>
#include <string.h>
#include <termios.h>
#include <unistd.h>

#include "base/text.h"
#include "io/disk/whole_file.h"
#include "oxbowctl/access/access.h"

#define PASSWORD_BYTES_MAX 32767u

static void input_read_until(int end, struct ox_str *out)
{
    for (int c; out->len <= PASSWORD_BYTES_MAX && (c = getchar()) != EOF && c != end;)
        ox_str_add(out, &(char){(char)c}, 1);
}

static bool echo_set(bool on)
{
    struct termios modes;
    if (tcgetattr(STDIN_FILENO, &modes) != 0)
        return false;
    modes.c_lflag = on ? modes.c_lflag | ECHO : modes.c_lflag & ~(tcflag_t)ECHO;
    return tcsetattr(STDIN_FILENO, TCSAFLUSH, &modes) == 0;
}

static void prompt_interrupted(int number)
{
    echo_set(true);
    (void)raise(number);
}

static int password_prompt(struct ox_str *out)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str again = {0};
    const struct sigaction restore = {.sa_handler = prompt_interrupted, .sa_flags = (int)SA_RESETHAND};
    sigaction(SIGINT, &restore, NULL);
    sigaction(SIGTERM, &restore, NULL);
    if (!echo_set(false))
        return ctl_fail("the terminal cannot hide the password; use --password-file");
    fputs("Password: ", stderr);
    input_read_until('\n', out);
    fputs("\nRepeat it: ", stderr);
    input_read_until('\n', &again);
    fputs("\n", stderr);
    echo_set(true);
    return strcmp(ox_str_get(out), ox_str_get(&again)) == 0 ? CTL_DONE : ctl_fail("the two passwords differ");
}

// The error does not name the file, in case the option was given the password itself.
static int password_read_source(const struct ctl *ctl, struct ox_str *out)
{
    const char *path = ctl_text(ctl, "--password-file");
    bool piped = ctl_flag(ctl, "--password-stdin");
    if (path && piped)
        return ctl_misuse(ctl, "give either --password-file or --password-stdin");
    if (path) {
        int failure = ox_whole_file_read(path, PASSWORD_BYTES_MAX, out);
        return failure ? ctl_fail("cannot read the file that --password-file names: %s", strerror(failure)) : CTL_DONE;
    }
    if (isatty(STDIN_FILENO))
        return password_prompt(out);
    if (!piped)
        return ctl_misuse(ctl,
                          "there is no terminal to ask for the password; give --password-file or --password-stdin");
    input_read_until(EOF, out);
    if (out->len > PASSWORD_BYTES_MAX)
        return ctl_fail("the password has more than %u bytes", PASSWORD_BYTES_MAX);
    return ferror(stdin) ? ctl_fail("cannot read the password from standard input") : CTL_DONE;
}

int ctl_password_read(const struct ctl *ctl, struct ox_str *out)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str raw = {0}, why = {0};
    int status = password_read_source(ctl, &raw);
    if (status != CTL_DONE)
        return status;
    if (!ox_text_decode(&raw, OX_UTF8, &why))
        return ctl_fail("cannot read the password: %s", why.data);
    const char *line = ox_str_get(&raw);
    size_t len = strcspn(line, "\r\n");
    if (line[len + strspn(line + len, " \t\r\n")])
        return ctl_fail("the password has more than one line");
    if (!len)
        return ctl_fail("the password is empty");
    if (isblank((unsigned char)line[0]) || isblank((unsigned char)line[len - 1]))
        ctl_warn("the password begins or ends with a space, which clients must send too");
    ox_str_add(out, line, len);
    return CTL_DONE;
}
