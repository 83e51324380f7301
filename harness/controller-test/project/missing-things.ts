/** Recognizes, in a controller's output, what it needs and the test does not provide. */
import type { Service } from '../../../lib/api/types.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import type { Unreachable } from '../sandbox/sandbox-agent.ts'

const patterns: readonly (readonly [RegExp, (found: RegExpExecArray) => string, remedy?: 'stub'])[] = [
  [
    /no matches for kind \\*"(\w+)\\*" in (?:version|group) \\*"([\w./-]+)/,
    ([, kind, version]) => `the kind ${kind} of ${version}; add its CRD with --manifests`,
  ],
  [
    /(?:open|stat) (\/[^\s:"]+): no such file or directory|(?:No such file or directory:|ENOENT:.*, open) '(\/[^']+)'/,
    ([, go, other]) => `the file ${go ?? other}; create it, or give the controller another path`,
  ],
  [
    /(?:listen tcp |EADDRINUSE.* )\S*:(\d+)(?:: bind: address already in use|$)/,
    ([, port]) =>
      `port ${port}, which is in use; stop the other process, or give the controller another port`,
  ],
  [
    // Go's errors count too, because without namespaces or nft the sandbox observes nothing.
    /(?:dial tcp |^\[cannot reach )10\.(?:244|96)\.\S+:(\d+)(?:: connect|: i\/o|\]$)/,
    ([, port]) => `a server on port ${port} of a pod or Service; run one and pass --stub ${port}:LOCAL_PORT`,
    'stub',
  ],
  [
    /^\[cannot reach (Service \S+ on port .*)\]$|lookup \S+\.svc(?:\.\S+)? on (?!127\.0\.0\.1:53)/,
    ([, service = 'a Service by name']) =>
      `to connect to ${service}; run a server and pass --stub PORT:LOCAL_PORT`,
    'stub',
  ],
  [
    /^\[cannot reach 10\.\S+:(\d+) by name\]$/,
    ([, port]) => `a server on port ${port} of a Service or another host; add a stub for that port`,
  ],
  [
    /^\[cannot resolve (\S+\.\S+)\]$/,
    ([, host = '']) =>
      /\.svc\b/.test(host)
        ? `the Service ${host}; add it with --manifests`
        : `the host ${host}, but it has no network access; allow that with --host-network`,
  ],
]

/** The line of output for a failure that the sandbox observed, whether or not the controller logs it. */
export function unreachableText({ host, port, isByName }: Unreachable, services: readonly Service[]): string {
  if (port !== undefined) return `[cannot reach ${host}:${port}${isByName ? ' by name' : ''}]`
  const local = `.${host.replace(/\.svc(\..*)?$/, '')}`
  const service = services.find(
    ({ metadata: { name, namespace } }) =>
      local.endsWith(`.${name}`) || local.endsWith(`.${name}.${namespace}`),
  )
  if (service === undefined) return `[cannot resolve ${host}]`
  const ports = service.spec?.ports?.map((one) => one.port).join(' or ') || 'PORT'
  return `[cannot reach Service ${service.metadata.name} on port ${ports}]`
}

/** Whether the controller has failed to connect to a pod or Service. */
export function lacksStub(output: readonly string[]): boolean {
  return patterns.some(
    ([pattern, , remedy]) => remedy === 'stub' && output.some((line) => pattern.test(line)),
  )
}

export function missingThings(output: readonly string[]): readonly string[] {
  const things = output.flatMap((line) =>
    patterns
      .map(([pattern, describe]) => {
        const found = pattern.exec(line)
        return found ? `the controller may need ${describe(found)}` : undefined
      })
      .filter(isDefined),
  )
  return [...new Set(things)]
}
