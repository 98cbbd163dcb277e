"""docs/how-to/ci.md and the files in deploy/ci, with the checkers and the local runners of GitHub and GitLab."""

from halfway import HalfWay, with_short_times
from support import ROOT, Case, block

GITHUB, GITLAB = ((ROOT / "deploy/ci" / name).read_text() for name in ("github.yml", "gitlab.yml"))

REPOSITORY = """git init --quiet --initial-branch main
git add .
git -c user.name=ci -c user.email=ci@example.com commit --quiet --message first
git remote add origin https://git.example.com/team/shop.git
git update-ref refs/remotes/origin/main HEAD
git symbolic-ref refs/remotes/origin/HEAD refs/remotes/origin/main
"""
# The runners get the three values as CI systems keep them, and not in their own environment.
ACT = """ACT_DISABLE_VERSION_CHECK=1 act push --platform self-hosted=-self-hosted --github-instance git.example.com \
    --no-cache-server --cache-server-addr 127.0.0.1 --artifact-server-addr 127.0.0.1 \
    --var KUNCI_ENDPOINTS={KUNCI_ENDPOINTS} --var KUNCI_CA_FILE={KUNCI_CA_FILE} --secret KUNCI_ACCESS_TOKEN={secret}
"""
GITLAB_CI_LOCAL = """gitlab-ci-local --variable KUNCI_ENDPOINTS={KUNCI_ENDPOINTS} \
    --variable KUNCI_CA_FILE={KUNCI_CA_FILE} --variable KUNCI_ACCESS_TOKEN={secret}
"""


class Pipelines(Case):
    def repository(self):
        return self.checkout({".github/workflows/deploy.yml": GITHUB, ".gitlab-ci.yml": GITLAB})

    def test_the_page_shows_the_files_and_their_checkers_accept_them(self):
        self.assertEqual(block("ci.md", "runs-on"), GITHUB)
        self.assertEqual(block("ci.md", "stage: deploy"), GITLAB)
        directory = self.repository()
        self.start("actionlint -shellcheck= -pyflakes= .github/workflows/deploy.yml", directory).ends_with(0)
        self.start("check-jsonschema --builtin-schema vendor.gitlab-ci .gitlab-ci.yml", directory).ends_with(0)

    def test_a_person_and_jobs_of_both_systems_deploy_one_after_the_other(self):
        secret, variables = self.cluster.secret("ci"), self.cluster.variables
        by_hand = block("ci.md", "--wait 30m -- ./deploy.sh")
        runs = [self.start(by_hand, self.checkout({}), KUNCI_ACCESS_TOKEN=secret, **variables)]
        self.until_while_running("the first has begun", self.begun, *runs)
        for runner in (ACT, GITLAB_CI_LOCAL):
            runs.append(self.start(REPOSITORY + runner.format(secret=secret, **variables), self.repository()))
        self.until_while_running("both jobs wait", lambda: self.cluster.status("deploy/prod")["queueLength"] == 2, *runs)
        self.assertEqual(len(self.begun()), 1)

        self.let_work_end()

        for run in runs:
            run.ends_with(0)
        jobs = "\n".join(sorted(self.begun()[1:]))
        self.assertRegex(jobs, r"^github/team/shop/\d+ no-token\ngitlab/team/shop/\d+ no-token$")
        self.assertFalse(self.cluster.status("deploy/prod")["held"])


class StoppedPipelines(HalfWay):
    def test_a_deployment_by_hand(self) -> None:
        for stop in self.stops():
            with self.subTest(stop=stop):
                holder = self.hold(block("ci.md", "--wait 30m -- ./deploy.sh"))
                self.assertEqual(len(self.assert_stops_in_order(stop, holder, "deploy/prod")), 1)

    def test_the_job_of_each_system_cleans_up_and_fails(self) -> None:
        for runner in (ACT, GITLAB_CI_LOCAL):
            for stop in self.stops():
                with self.subTest(runner=runner.split("--")[0], stop=stop):
                    files = {".github/workflows/deploy.yml": with_short_times(GITHUB), ".gitlab-ci.yml": with_short_times(GITLAB)}
                    directory = self.checkout({**files, "deploy.sh": f"#!/bin/sh\n{self.job}/job {self.job}\necho done\n"})
                    holder = self.start(REPOSITORY + runner.format(secret=self.cluster.secret("ci"), **self.variables()), directory)
                    self.assertEqual(len(self.assert_stops_in_order(stop, holder, "deploy/prod")), 1)
                    holder.ends_with(1)
