/** A component's `/statusz` and `/flagz` (KEP-4827, KEP-4828), as text or, on request, as JSON. */
import { isDefined } from '../platform/narrowing.ts'
import { type Features, gitVersionOf } from './features.ts'
import { formatApiTime } from './meta/time.ts'

export interface ZPageSource {
  /** Such as `kube-apiserver`. */
  readonly component: string
  readonly features: Features
  /** The command line. Unlike Kubernetes, Skedia lists only the flags that were given. */
  readonly args?: readonly string[] | undefined
  /** The component's other debugging paths. */
  readonly paths: readonly string[]
  readonly clock: { wallMs(): number }
}

interface Page {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  readonly body: string
}

/** Undefined for any other path, and if the page's feature gate is off. */
export type ZPages = (path: string, accept: string | undefined) => Page | undefined

export function createZPages({ component, features, args = [], paths, clock }: ZPageSource): ZPages {
  const startedMs = clock.wallMs()
  const { ComponentFlagz, ComponentStatusz } = features.gates
  const status = () => ({
    startTime: formatApiTime(startedMs),
    uptimeSeconds: Math.floor((clock.wallMs() - startedMs) / 1000),
    goVersion: 'none',
    binaryVersion: gitVersionOf(features.version).slice(1),
    emulationVersion: features.version,
    paths: [...paths, ...(ComponentFlagz ? ['/flagz'] : [])].sort(),
  })
  return (path, accept = '') => {
    if (path === '/flagz' && ComponentFlagz) {
      const flags = flagsOf(args)
      return structured(component, 'Flagz', { flags }, accept) ?? plain(`${component} flagz`, flags)
    }
    if (path !== '/statusz' || !ComponentStatusz) return undefined
    return structured(component, 'Statusz', status(), accept) ?? plain(`${component} statusz`, status())
  }
}

function structured(name: string, kind: string, fields: object, accept: string): Page | undefined {
  const parameters = accept.split(/[;,]/).map((parameter) => parameter.trim())
  const version = ['v1beta1', 'v1alpha1'].find((one) => parameters.includes(`v=${one}`))
  if (parameters[0] !== 'application/json' || !parameters.includes(`as=${kind}`) || !version) return undefined
  const body = JSON.stringify({ kind, apiVersion: `config.k8s.io/${version}`, metadata: { name }, ...fields })
  return { status: 200, headers: { 'content-type': 'application/json' }, body }
}

function plain(title: string, fields: object): Page {
  const lines = Object.entries(fields).map(([name, value]) => `${name}: ${[value].flat().join(' ')}`)
  const body = [title, 'This page is for people. Its format may change.', '', ...lines, ''].join('\n')
  return { status: 200, headers: { 'content-type': 'text/plain; charset=utf-8' }, body }
}

function flagsOf(args: readonly string[]): Readonly<Record<string, string>> {
  const flags = args
    .map((arg, index) => {
      const [, name, value] = /^--([^=]+)(?:=(.*))?$/s.exec(arg) ?? []
      const next = args[index + 1] ?? '--'
      return name === undefined
        ? undefined
        : ([name, value ?? (next.startsWith('--') ? 'true' : next)] as const)
    })
    .filter(isDefined)
  return Object.fromEntries(flags.sort(([a], [b]) => Number(a > b) - Number(a < b)))
}
