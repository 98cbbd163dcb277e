"""The library's own copy of the module `time`, which no test's fake time reaches.

freezegun and `unittest.mock` replace functions in the modules that `sys.modules` lists. This copy
isn't listed, and it has the real functions even if it is made while they are replaced.
"""

import importlib.util
import time
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    own_time = time
else:
    own_time = importlib.util.module_from_spec(time.__spec__)
    time.__spec__.loader.exec_module(own_time)
