/** A stand-in for `e2e.test` with Ginkgo's flags and JSON report. Its tests inspect their surroundings. */
import { execFileSync } from 'node:child_process'
import { lookup } from 'node:dns/promises'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'

const flag = (name: string): string[] =>
  process.argv.filter((arg) => arg.startsWith(`--${name}=`)).map((arg) => arg.slice(name.length + 3))
const [report = ''] = flag('ginkgo.json-report')
const output = (command: string, ...args: string[]): string =>
  execFileSync(command, args, { encoding: 'utf8' })
const kubectl = (...args: string[]) => output('kubectl', `--kubeconfig=${flag('kubeconfig')[0]}`, ...args)
const verdict = (holds: boolean) => (holds ? 'passed' : 'failed')

const tests: Readonly<Record<string, () => Promise<string>>> = {
  'has two nodes (n1, n2) [Conformance]': async () =>
    verdict(kubectl('get', 'nodes', '-o', 'name') === 'node/n1\nnode/n2\n'),
  'has no default route [Conformance]': async () => verdict(output('ip', 'route', 'show', 'default') === ''),
  'has a stub resolver [Conformance]': async () => {
    if (!readFileSync('/etc/resolv.conf', 'utf8').includes('127.0.0.53')) return 'failed'
    return verdict(
      await lookup('absent.test').then(
        () => false,
        ({ code }) => code === 'ENOTFOUND',
      ),
    )
  },
  'sees the earlier results [Serial] [Conformance]': async () =>
    verdict(readFileSync(`${dirname(report)}/../results.tsv`, 'utf8').includes('has two nodes')),
  'fails once [Conformance]': async () => {
    const hasRun = existsSync(`${dirname(report)}/has-run`)
    writeFileSync(`${dirname(report)}/has-run`, '')
    return verdict(hasRun)
  },
  'panics [Conformance]': async () => 'panicked',
  'skips itself [Conformance]': async () => 'skipped',
  'is left out [Conformance]': async () => 'failed',
  'needs the Internet [Feature:Networking-IPv4] [Conformance]': async () => 'failed',
  'is optional': async () => 'failed',
}

if (process.argv.includes('--version')) {
  console.log('v1.33.0')
} else {
  const SpecReports = []
  for (const [LeafNodeText, run] of Object.entries(tests)) {
    const matches = (pattern: string) =>
      new RegExp(pattern).test(`Kubernetes e2e suite [sig-test] ${LeafNodeText}`)
    const isSelected = flag('ginkgo.focus').some(matches) && !flag('ginkgo.skip').some(matches)
    const State = !isSelected ? 'skipped' : process.argv.includes('--ginkgo.dry-run') ? 'passed' : await run()
    const spec = { ContainerHierarchyTexts: ['[sig-test]'], LeafNodeType: 'It', LeafNodeText }
    SpecReports.push({ ...spec, State, RunTime: 2e9, NumAttempts: Number(isSelected) })
  }
  writeFileSync(report, JSON.stringify([{ SpecReports }]))
}
