/** Recognizes, in a controller's output, what it needs and the test does not provide. */

const patterns: readonly (readonly [RegExp, (found: RegExpExecArray) => string])[] = [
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
    /dial tcp (?:10\.(?:244|96)\.\S+):(\d+): (?:connect|i\/o)/,
    ([, port]) => `a server on port ${port} of a pod or Service; run one and pass --stub ${port}:LOCAL_PORT`,
  ],
  [
    /lookup (\S+\.svc)(?:\.\S+)? on /,
    () => 'to connect to a Service by name; run a server and pass --stub PORT:LOCAL_PORT',
  ],
  [
    /lookup ((?!\S+\.svc\b)\S+) on 127\.0\.0\.1:53/,
    ([, host]) => `the host ${host}, but it has no network access; allow that with --host-network`,
  ],
]

export function missingThings(output: readonly string[]): readonly string[] {
  const things = output.flatMap((line) =>
    patterns.flatMap(([pattern, describe]) => {
      const found = pattern.exec(line)
      return found ? [`the controller may need ${describe(found)}`] : []
    }),
  )
  return [...new Set(things)]
}
