// Lists the words and figures of the page that cannot be read whole without scrolling sideways.
async () => {
  for (let frame = 0; frame < 2; frame++) await new Promise(requestAnimationFrame);
  const width = document.documentElement.clientWidth;
  const faults = document.documentElement.scrollWidth > width ? ["the page scrolls sideways"] : [];

  /** The area in which an element's text is visible and covers no neighbour. */
  function areaOf(element) {
    const area = { left: 0, right: width, bottom: Infinity };
    for (let box = element; box; box = box.matches("dialog") ? null : box.parentElement) {
      const { overflowX, overflowY } = getComputedStyle(box);
      if (overflowX === "visible" && !box.matches("td, th, .card, .message > *")) continue;
      const { left, right, bottom } = box.getBoundingClientRect();
      area.left = Math.max(area.left, left);
      area.right = Math.min(area.right, right);
      if (overflowY === "hidden") area.bottom = Math.min(area.bottom, bottom);
    }
    return area;
  }

  const texts = document.createTreeWalker(document.querySelector("dialog") ?? document.body, NodeFilter.SHOW_TEXT);
  const range = document.createRange();
  for (let text = texts.nextNode(); text; text = texts.nextNode()) {
    // The preview of a message's value is the only text that is meant to be cut.
    if (!text.parentElement.checkVisibility() || text.parentElement.closest(".preview, pre")) continue;
    const { left, right, bottom } = areaOf(text.parentElement);
    for (const { 0: word, index } of text.data.matchAll(/\S+/g)) {
      range.setStart(text, index);
      range.setEnd(text, index + word.length);
      const lines = [...range.getClientRects()].filter((line) => line.width > 0);
      if (lines.some((line) => line.left < left - 1 || line.right > right + 1 || line.bottom > bottom + 1))
        faults.push(`${word} is cut`);
      else if (/^([\w./:]{1,16}|[\d,.]{1,26}(\/s)?)$/.test(word) && lines.at(-1)?.top > lines[0]?.top)
        faults.push(`${word} is split`);
    }
  }
  return [...new Set(faults)];
};
