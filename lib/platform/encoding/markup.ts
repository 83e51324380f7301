/**
 * HTML templates. Every value is escaped unless it is markup, because keys, values and logs are untrusted.
 */

export interface Markup {
  readonly markup: string
}

export type Content = string | number | undefined | Markup | readonly Content[]

export function html(parts: TemplateStringsArray, ...values: readonly Content[]): Markup {
  return { markup: parts.map((part, index) => part + render(values[index])).join('') }
}

function render(content: Content): string {
  if (content === undefined) return ''
  if (typeof content === 'number') return String(Math.round(content * 10) / 10)
  if (typeof content === 'string') return content.replace(/[&<>"']/g, (sign) => `&#${sign.charCodeAt(0)};`)
  return 'markup' in content ? content.markup : content.map(render).join('')
}
