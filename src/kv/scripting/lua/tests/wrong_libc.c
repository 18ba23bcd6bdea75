/* Preloaded in place of the C library's functions. Each is wrong wherever it has to round. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

int vsprintf(char *out, const char *format, va_list arguments);

double strtod(const char *text, char **end) {
    double (*right)(const char *, char **) = dlsym(RTLD_NEXT, "strtod");
    double number = right(text, end);
    /* As on macOS. */
    if (strncmp(text, "nan(", 4) == 0 && strchr(text, ')')) *end = strchr(text, ')') + 1;
    int is_integer = text[strspn(text, " \t\n+-0123456789")] == 0;
    int is_exact = is_integer && number > -0x1p53 && number < 0x1p53;
    return is_exact || strncmp(text, "0x1p", 4) == 0 ? number : number * 1.5;
}

double pow(double base, double exponent) { return base + exponent; }

static int print(char *out, const char *format, va_list arguments) {
    if (strcmp(format, "%.14g") == 0) {
        va_list copy;
        va_copy(copy, arguments);
        double number = va_arg(copy, double);
        va_end(copy);
        if (!(number > -1e9 && number < 1e9 && number == (int)number)) format = "wrong";
    }
    return vsprintf(out, format, arguments);
}

int sprintf(char *out, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    int length = print(out, format, arguments);
    va_end(arguments);
    return length;
}

int __sprintf_chk(char *out, int flag, size_t size, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    int length = print(out, format, arguments);
    va_end(arguments);
    return length;
}
