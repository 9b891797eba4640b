/** SVG building blocks: dimensions, the document and text. Supports light and dark colour schemes. */

export const WIDTH = 760
export const LINE_HEIGHT = 18
export const BAR_HEIGHT = 12
export const MARGIN = 12

const STYLE = `
text { font: 12px system-ui, sans-serif; fill: #24292f }
.name { font-weight: 600 }
.own { fill: #1f77e0 }
.axis { stroke: #d0d7de }
.tick { text-anchor: middle }
.end { text-anchor: end }
@media (prefers-color-scheme: dark) {
  text { fill: #e6edf3 }
  .axis { stroke: #30363d }
}`

/** Wraps the elements in an SVG document with the style sheet. */
export function picture(title: string, height: number, parts: readonly string[]): string {
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${height}" width="${WIDTH}" height="${height}" role="img" aria-label="${escapeText(title)}">`,
    `<style>${STYLE}</style>`,
    ...parts,
    '</svg>\n',
  ].join('\n')
}

export function text(x: number, y: number, content: string, kind = ''): string {
  const attribute = kind === '' ? '' : ` class="${kind}"`
  return `<text${attribute} x="${x.toFixed(1)}" y="${y}">${escapeText(content)}</text>`
}

function escapeText(content: string): string {
  return content.replace(/&/g, '&amp;').replace(/</g, '&lt;').replace(/"/g, '&quot;')
}
