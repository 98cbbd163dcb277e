// The banner above every view, which says whether locks are served and lists warnings.
import { dashboardOf, findings, others } from "../state/cluster";
import { awaitsSession } from "../state/session";

export function Banner() {
  return (
    <div class="banner" aria-live="polite">
      {findings.value.map((finding, index) => (
        <p class={finding.level} key={`${index} ${finding.text.replaceAll(/\d+/g, "")}`} data-level={finding.level}>
          {finding.text}
          {finding.isOfThisNode && <Elsewhere />}
        </p>
      ))}
      {awaitsSession.value && (
        <p class="warn" data-level="warn">
          A login needs a leader, so yours lasts only until you reload this page. It is completed as soon as a node leads.
        </p>
      )}
    </div>
  );
}

/** The same page at the other members that are up. */
function Elsewhere() {
  const links = others.value.flatMap((node) => {
    const link = dashboardOf(node);
    return link ? [{ id: node.id, link }] : [];
  });
  if (links.length === 0) return null;
  return (
    <>
      {" "}
      Open the dashboard of{" "}
      {links.map(({ id, link }, index) => (
        <>
          {index > 0 && " or "}
          <a key={id} href={link}>
            node {id}
          </a>
        </>
      ))}
      .
    </>
  );
}
