// The banner above every view, which says whether locks are served and lists warnings.
import { dashboardOf, findings, others } from "../state/cluster";

export function Banner() {
  return (
    <div class="banner" aria-live="polite">
      {findings.value.map((finding, index) => (
        <p class={finding.level} key={finding.text.replaceAll(/\d+/g, "")} data-level={finding.level}>
          {finding.text}
          {index === 0 && finding.level === "bad" && <Elsewhere />}
        </p>
      ))}
    </div>
  );
}

/** The same page at the other members. */
function Elsewhere() {
  const healthy = others.value.filter((node) => node.healthy);
  const links = (healthy.length > 0 ? healthy : others.value).flatMap((node) => {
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
