/** Keeps cookies, follows redirects and submits forms. Every host name leads to one machine. */
import { text } from 'node:stream/consumers'
import type { Container } from '../package/container.ts'
import { requestPage } from '../package/front.ts'

const REDIRECTS_MAX = 10

export interface Page {
  readonly url: URL
  readonly body: string
}

export class Browser {
  readonly #machine: () => Container
  /** By host and name. */
  readonly #cookies = new Map<string, Map<string, string>>()

  constructor(machine: () => Container) {
    this.#machine = machine
  }

  /** @throws Error for an error page. */
  open(url: string): Promise<Page> {
    return this.#load(new URL(url))
  }

  /** Submits the page's first form that posts, with its hidden fields. */
  async submit({ url, body }: Page, fields: Record<string, string> = {}): Promise<Page> {
    const [form, tag = ''] = /(<form[^>]*method="post"[^>]*>).*?<\/form>/is.exec(body) ?? []
    if (!form) throw new Error(`${url} has no form`)
    const values = new URLSearchParams(fields)
    for (const [input] of form.matchAll(/<input[^>]*type="hidden"[^>]*>/g))
      values.append(attributeOf(input, 'name'), attributeOf(input, 'value'))
    return this.#load(new URL(attributeOf(tag, 'action'), url), `${values}`)
  }

  async #load(url: URL, form?: string, redirectCount = 0): Promise<Page> {
    const cookies = this.#cookies.get(url.host) ?? new Map<string, string>()
    this.#cookies.set(url.host, cookies)
    const headers = {
      host: url.host,
      accept: 'text/html',
      cookie: [...cookies].map(([name, value]) => `${name}=${value}`).join('; '),
      ...(form && { 'content-type': 'application/x-www-form-urlencoded' }),
    }
    const options = { method: form ? 'POST' : 'GET', path: url.pathname + url.search, headers }
    const response = await requestPage(this.#machine(), options, form)
    const body = await text(response)
    for (const line of response.headers['set-cookie'] ?? []) storeCookie(cookies, line)

    const { location } = response.headers
    if (location && redirectCount < REDIRECTS_MAX)
      return this.#load(new URL(location, url), undefined, redirectCount + 1)
    if (response.statusCode !== 200) throw new Error(`status ${response.statusCode} of ${url}`)
    return { url, body }
  }
}

function storeCookie(cookies: Map<string, string>, line: string): void {
  const [, name = '', value = ''] = /^([^=]*)=([^;]*)/.exec(line) ?? []
  const [, expires = ''] = /; *expires=([^;]*)/i.exec(line) ?? []
  if (Date.parse(expires) < Date.now()) cookies.delete(name)
  else cookies.set(name, value)
}

function attributeOf(tag: string, name: string): string {
  const [, value = ''] = new RegExp(`\\s${name}="([^"]*)"`).exec(tag) ?? []
  return value.replaceAll('&amp;', '&')
}
