// <cluster-diagram>: draws an arrow for each `.link`, between the nodes as the style sheet has placed them.

/**
 * An SVG path that leaves `start` sideways, runs along the vertical line `trunk`, and ends in an arrowhead.
 * @param {[number, number]} start @param {number} trunk @param {[number, number]} end
 */
function arrow([x1, y1], trunk, [x2, y2]) {
  const [out, back, down] = [Math.sign(trunk - x1), Math.sign(x2 - trunk), Math.sign(y2 - y1)];
  const radius = Math.min(8, Math.abs(y2 - y1) / 2);
  const line = [
    `M${x1} ${y1}H${trunk - out * radius}`,
    `Q${trunk} ${y1} ${trunk} ${y1 + down * radius}V${y2 - down * radius}`,
    `Q${trunk} ${y2} ${trunk + back * radius} ${y2}H${x2 - back * 8}`,
  ].join("");
  return { line, head: `M${x2} ${y2}l${-back * 9} -5v10z` };
}

/** @param {DOMRect} from @param {DOMRect} to */
function route(from, to) {
  const [y1, y2] = [from.y + from.height / 2, to.y + to.height / 2];
  if (from.right < to.left) return arrow([from.right, y1], from.right + 24, [to.left, y2]);
  // On a narrow screen, replicas are indented below or above the primary.
  if (from.left < to.left) return arrow([from.left, y1], from.left - 12, [to.left, y2]);
  // From one replica to another.
  return arrow([from.right, y1], from.right + 16, [to.right, y2]);
}

class ClusterDiagram extends HTMLElement {
  #observer = new ResizeObserver(() => this.#draw());

  connectedCallback() {
    this.#observer.observe(this);
  }

  disconnectedCallback() {
    this.#observer.disconnect();
  }

  #draw() {
    const links = /** @type {HTMLElement[]} */ ([...this.querySelectorAll(".link")]);
    // Working links come last, and so cover the others where they share a line.
    links.sort((one, other) => Number(one.matches(".good")) - Number(other.matches(".good")));
    const paths = links.flatMap(({ dataset: { from, to, result } }) =>
      Object.entries(route(this.#boxOf(from), this.#boxOf(to))).map(([part, shape]) => {
        const path = document.createElementNS("http://www.w3.org/2000/svg", "path");
        path.setAttribute("d", shape);
        path.setAttribute("class", `${part} ${result}`);
        return path;
      }),
    );
    this.querySelector("svg")?.replaceChildren(...paths);
  }

  /** @param {string | undefined} node */
  #boxOf(node) {
    const origin = this.getBoundingClientRect();
    const box = /** @type {HTMLElement} */ (document.getElementById(`node-${node}`)).getBoundingClientRect();
    return new DOMRect(box.x - origin.x, box.y - origin.y, box.width, box.height);
  }
}

customElements.define("cluster-diagram", ClusterDiagram);
