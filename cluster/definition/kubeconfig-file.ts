/** Serializes kubeconfig files in the layout that kubectl writes (client-go `clientcmd/api/v1`). */
import { propertiesOf } from '../../lib/platform/narrowing.ts'

export interface KubeconfigOptions {
  /** The name of the cluster, the user and the context. */
  readonly name: string
  readonly server: string
  /** Embedded PEM, or absolute paths. */
  readonly credentials:
    | { readonly type: 'embedded'; readonly ca: string; readonly certificate: string; readonly key: string }
    | { readonly type: 'files'; readonly ca: string; readonly certificate: string; readonly key: string }
}

/** YAML is for users. Components get JSON, so that they start without loading a YAML library. */
export function kubeconfigText(options: KubeconfigOptions, form: 'yaml' | 'json' = 'yaml'): string {
  return form === 'json'
    ? `${JSON.stringify(kubeconfigObject(options), undefined, 2)}\n`
    : kubeconfigYaml(options)
}

/** The file's content as data. */
export function kubeconfigObject({ name, server, credentials }: KubeconfigOptions) {
  const field = (key: string, value: string) =>
    credentials.type === 'embedded' ? { [`${key}-data`]: encodeBase64(value) } : { [key]: value }
  const user = {
    ...field('client-certificate', credentials.certificate),
    ...field('client-key', credentials.key),
  }
  return {
    apiVersion: 'v1',
    kind: 'Config',
    'current-context': name,
    clusters: [{ name, cluster: { server, ...field('certificate-authority', credentials.ca) } }],
    users: [{ name, user }],
    contexts: [{ name, context: { cluster: name, user: name } }],
  }
}

/** JSON strings are YAML strings, so any path is safe. */
function kubeconfigYaml(options: KubeconfigOptions): string {
  const { clusters, users, contexts } = kubeconfigObject(options)
  const fields = (object: object, indent: string) =>
    Object.entries(object)
      .map(([key, value]) => `${indent}${key}: ${plain(String(value))}\n`)
      .join('')
  const list = (
    name: string,
    body: string,
    entries: readonly { readonly name: string; readonly [body: string]: unknown }[],
  ) =>
    `${name}:\n${entries.map((entry) => `- name: ${entry.name}\n  ${body}:\n${fields(propertiesOf(entry[body]), '    ')}`).join('')}`
  return [
    `apiVersion: v1\nkind: Config\ncurrent-context: ${options.name}\n`,
    list('clusters', 'cluster', clusters),
    list('users', 'user', users),
    list('contexts', 'context', contexts),
  ].join('')
}

/** Quotes everything except names, addresses and base64. */
function plain(value: string): string {
  return /^[\w./+=:-]+$/.test(value) && !value.endsWith(':') ? value : JSON.stringify(value)
}

/** Base64 of a text's UTF-8 bytes (RFC 4648, with padding). */
function encodeBase64(text: string): string {
  return Buffer.from(text, 'utf8').toString('base64')
}
