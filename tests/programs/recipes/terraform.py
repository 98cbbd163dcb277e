"""docs/how-to/terraform.md, with Terraform and with OpenTofu. They ask a node that doesn't lead."""

import http.server
import os
import re
import shutil
import threading

from halfway import HalfWay
from support import Case, block

PAGE = "terraform.md"
CONFIGURATION = """
resource "terraform_data" "work" {
  triggers_replace = timestamp()
  provisioner "local-exec" {
    command = "./deploy.sh"
  }
}
"""
# The provider writes more than a FIFO holds, so the resource is half-made until the test reads on.
SLOW_RESOURCE = """
terraform {
  required_providers {
    local = { source = "registry.terraform.io/hashicorp/local" }
  }
}
resource "local_file" "slow" {
  filename = "fifo"
  content  = format("%200000s", "")
}
"""


class StateServer(http.server.ThreadingHTTPServer):
    """Keeps one state, and the passwords that it was sent."""

    state = b""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), StateHandler)
        self.passwords = set()
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()


class StateHandler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.passwords.add(self.headers["Authorization"])
        self.send_response(200)
        self.end_headers()
        self.wfile.write(self.server.state)

    def do_POST(self):
        self.server.state = self.rfile.read(int(self.headers["Content-Length"]))
        self.do_GET()

    def log_message(self, *_):
        pass


class Terraform(Case):
    program = "terraform"

    def setUp(self):
        super().setUp()
        self.store = self.enterContext(StateServer())
        self.addCleanup(self.store.shutdown)
        self.node = self.cluster.members.follower()
        (self.directory / "terraform").symlink_to(shutil.which(self.program))
        self.addCleanup(self.free_lock)

    def free_lock(self):
        """So that one failure doesn't cause the next."""
        if token := self.cluster.status("tf/prod").get("fencingToken"):
            self.cluster.admin(f"kunci force-release tf/prod --token {token} --now --reason over || true")

    def run_lines(self, lines, caller="terraform", **variables):
        """Starts lines in a new working directory, after the page's settings and `terraform init`."""
        backend = block(PAGE, 'backend "http"')
        backend = backend.replace("https://state.example.com", f"http://127.0.0.1:{self.store.server_port}")
        files = {"main.tf": backend + CONFIGURATION, "terraform.token": self.cluster.secret(caller)}
        directory = self.checkout({**files, "ca.pem": (self.cluster.directory / "ca.pem").read_text()})
        settings = block(PAGE, "export TF_HTTP_LOCK_ADDRESS").replace("kunci.example.com:7400", self.node.address)
        return self.start(
            settings + "terraform init >/dev/null\n" + lines,
            directory,
            PATH=f"{self.directory}:{os.environ['PATH']}",
            CHECKPOINT_DISABLE="1",
            TF_CLI_ARGS="-no-color",
            TF_CLI_ARGS_apply="-auto-approve",
            KUNCI_ACCESS_TOKEN_FILE="terraform.token",
            **self.cluster.variables,
            **variables,
        )

    def holding(self, lines="terraform apply", **settings):
        """A run that has the lock and is at work."""
        run = self.run_lines(lines, **settings)
        self.until_while_running("the work has begun", self.begun, run)
        return run

    def refusals(self):
        metrics = self.node.get("/metrics").splitlines()
        labels = ("kunci_requests_total{", '"http"', '"acquire"', '"refused"')
        return next(int(line.split()[-1]) for line in metrics if all(label in line for label in labels))

    def test_a_second_apply_fails_and_shows_the_holder_or_waits_for_it(self):
        first = self.holding()
        token = self.cluster.status("tf/prod")["fencingToken"]
        said = self.run_lines("terraform apply").ends_with(1)
        self.assertRegex(said, ".+".join(map(re.escape, block(PAGE, "Lock Info").split("…"))))
        self.assertIn(f"ID={token}\n", said)
        refused_before = self.refusals()
        second = self.run_lines(block(PAGE, "-lock-timeout"), TF_HTTP_LOCK_METHOD="POST", TF_HTTP_UNLOCK_METHOD="DELETE")
        self.until_while_running("the second was refused", lambda: self.refusals() > refused_before, first, second)
        self.assertEqual(len(self.begun()), 1)

        self.let_work_end()

        self.assertIn("1 added, 0 changed, 0 destroyed", first.ends_with(0))
        self.assertIn("1 added, 0 changed, 1 destroyed", second.ends_with(0), "it has seen the first one's state")
        self.assertFalse(self.cluster.status("tf/prod")["held"])
        self.assertEqual(self.store.passwords, {None})

    def test_runs_under_exec_queue_and_keep_the_backends_lock_out(self):
        first = self.holding(block(PAGE, "tf/prod -- terraform"))
        second = self.run_lines(block(PAGE, "--grace"))
        self.assertIn("already locked", self.run_lines("terraform apply").ends_with(1))
        self.until_while_running("the second waits", lambda: self.cluster.status("tf/prod")["queueLength"], first, second)

        self.let_work_end()

        first.ends_with(0)
        self.assertIn("1 added, 0 changed, 1 destroyed", second.ends_with(0))

    def test_only_a_caller_with_the_right_ends_the_lock_of_a_dead_run(self):
        self.holding().kill()
        token, force = str(self.cluster.status("tf/prod")["fencingToken"]), block(PAGE, "force-unlock -force")
        self.assertIn("403", self.run_lines(force, ID=token).ends_with(1))
        if self.program == "tofu":
            self.assertIn("409", self.run_lines(force, caller="admin", ID=token + "0").ends_with(1))
        self.assertTrue(self.cluster.status("tf/prod")["held"])

        self.run_lines(force, caller="admin", ID=token).ends_with(0)

        self.assertFalse(self.cluster.status("tf/prod")["held"])

    def test_a_run_that_has_lost_its_lock_fails_at_its_end(self):
        run = self.holding()
        self.cluster.admin(block(PAGE, "kunci force-release"), ID=str(self.cluster.status("tf/prod")["fencingToken"]))

        self.let_work_end()

        self.assertRegex(run.ends_with(1), r"(?s)Error releasing the state lock.*code 409")

    def test_a_run_that_gets_term_gives_the_backends_lock_back(self):
        run = self.holding("exec terraform apply")

        run.process.terminate()

        self.assertIn("Gracefully shutting down", run.ends_with(1))
        self.assertFalse(self.cluster.status("tf/prod")["held"])
        self.assertIn(b'"tainted"', self.store.state)

    def test_refusals_read_as_the_page_says(self):
        lines = [
            "TF_HTTP_USERNAME=other TF_HTTP_PASSWORD=wrong terraform apply",
            "TF_HTTP_LOCK_ADDRESS=${TF_HTTP_LOCK_ADDRESS/tf%2F/other%2F} terraform apply",
            "TF_HTTP_LOCK_ADDRESS=$TF_HTTP_LOCK_ADDRESS?ttl=100h terraform apply",
        ]
        said = self.run_lines(" || ".join(lines)).ends_with(1)
        self.assertRegex(said, r"(?s)requires auth.*invalid auth.*code 422")

    def test_the_access_token_is_in_no_message_and_no_file(self):
        lines = """terraform plan -out plan >/dev/null
            python3 -m zipfile --extract plan unpacked
            grep --recursive --files-with-matches "$(cat terraform.token)" .terraform unpacked && exit 3
            TF_LOG=trace TF_HTTP_CLIENT_CA_CERTIFICATE_PEM= terraform apply"""
        said = self.run_lines(lines).ends_with(1)
        self.assertIn("unknown authority", said)
        self.assertNotIn(self.cluster.secret("terraform"), said)


class OpenTofu(Terraform):
    program = "tofu"


class StoppedTerraform(HalfWay):
    program = "terraform"

    def test_the_state_has_the_resource_that_a_provider_was_creating(self) -> None:
        settings = {"CHECKPOINT_DISABLE": "1", "TF_CLI_ARGS": "-no-color", "TF_CLI_ARGS_apply": "-auto-approve"}
        for words in ("tf/prod -- terraform", "--grace"):
            for stop in self.stops():
                with self.subTest(words=words, stop=stop):
                    (self.job / "terraform").symlink_to(shutil.which(self.program))
                    (self.job / "main.tf").write_text(SLOW_RESOURCE)
                    os.mkfifo(self.job / "fifo")
                    fifo = self.enterContext(open(os.open(self.job / "fifo", os.O_RDONLY | os.O_NONBLOCK), "rb", buffering=0))
                    self.start(f"terraform init -plugin-dir {os.environ['PROVIDERS']}", self.job, **self.variables(), **settings).ends_with(0)
                    run = self.hold(block(PAGE, words), **settings)
                    self.until_while_running("the provider writes", lambda fifo=fifo: fifo.read(1), run)
                    successor = self.queue("tf/prod", "-- terraform state list", **settings)

                    self.stop(stop, run.process.pid)

                    self.until_while_running("it shuts down", lambda run=run: "Gracefully shutting down" in run.said(), run)
                    os.set_blocking(fifo.fileno(), True)
                    fifo.read()
                    self.assertIn("local_file.slow", successor.ends_with(0))
                    self.assertNotIn("Two interrupts", run.ends_with(1 if stop == "TERM" else 76))


class StoppedOpenTofu(StoppedTerraform):
    program = "tofu"
