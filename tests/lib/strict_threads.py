"""After `import strict_threads`, an exception in any thread ends the process with status 1. Python only prints it."""
import os
import threading


def end_process(exception: threading.ExceptHookArgs) -> None:
    print_exception(exception)
    os._exit(1)


print_exception, threading.excepthook = threading.excepthook, end_process
