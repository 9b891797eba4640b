/** Finds the sections of a page, which is named by its path below docs/, as in `guides/secure`. */
import { readPage } from './pages.ts'

/** The first section is the page's introduction. */
export function sectionsOf(page: string): string[] {
  return readPage(`docs/${page}.md`).split(/^## /m)
}

export function sectionOf(page: string, heading: string): string {
  const section = sectionsOf(page).find((each) => each.startsWith(`${heading}\n`))
  if (section === undefined) throw new Error(`the page ${page} has no section "${heading}"`)
  return section
}
