/**
 * `skedia envtest`: creates the directory of binaries that controller-runtime's envtest starts.
 * `kube-apiserver` and `etcd` are wrappers around Skedia; `kubectl` is the installed one.
 */

import { quoted } from '../../lib/platform/encoding/shell-words.ts'
import type { SupportedVersion, Switches } from '../../lib/api/features.ts'
import { nodesMax } from '../../cluster/definition/cluster-plan.ts'
import { exitCodes } from '../../lib/component/cli-error.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { createNodeFiles } from '../../lib/platform/node/files.ts'
import { addVersionFlags, featuresOfFlags } from '../../lib/component/feature-flags.ts'
import { integer } from '../../lib/component/integer-flag.ts'
import type { Subcommand } from '../subcommand.ts'

interface Flags {
  readonly kubernetesVersion?: SupportedVersion
  readonly featureGates?: Switches
  readonly controllers?: boolean
  readonly nodes?: number
}

export const envtest: Subcommand = {
  define: (command, choose) => {
    addVersionFlags(command)
      .option('--controllers', 'also run garbage collection, namespace deletion and the workload controllers')
      .option(
        '--nodes <count>',
        'also run the controllers, a scheduler and simulated nodes',
        integer(1, nodesMax),
      )
      .argument('<dir>', 'the directory; created if it is missing')
      .action((dir: string) => choose(async (shell) => writePrograms(shell, dir, command.opts<Flags>())))
  },
}

function writePrograms(shell: Shell, dir: string, flags: Flags): number {
  const { kubernetesVersion, featureGates = {}, controllers, nodes = 0 } = flags
  featuresOfFlags({ emulatedVersion: kubernetesVersion, featureGates })
  const apiserver = [
    'apiserver',
    ...(kubernetesVersion ? [`--emulated-version=${kubernetesVersion}`] : []),
    ...Object.entries(featureGates).map(([gate, isOn]) => `--feature-gates=${gate}=${isOn}`),
    ...(controllers || nodes > 0 ? [`--envtest-nodes=${nodes}`] : []),
  ]
  const programs = { 'kube-apiserver': apiserver.join(' '), etcd: 'store' }
  const files = createNodeFiles()
  const assetsDir = dir.startsWith('/') ? dir : `${shell.cwd}/${dir}`
  files.makeDirectory(assetsDir)
  const script = (command: string) => `#!/bin/sh\nexec ${command} "$@"\n`
  // envtest discards the output of the programs that it starts, so this wrapper also writes errors to the
  // stderr of the test.
  const loudScript = (command: string) =>
    script(command).replace(
      'exec',
      () =>
        'export SKEDIA_ERROR_COPY=/proc/$PPID/fd/2\n[ -w "$SKEDIA_ERROR_COPY" ] || SKEDIA_ERROR_COPY=/dev/tty\nexec',
    )
  for (const [name, subcommand] of Object.entries(programs))
    files.write(
      `${assetsDir}/${name}`,
      loudScript(`${quoted(shell.nodePath)} ${quoted(shell.entry)} ${subcommand}`),
      {
        mode: 0o755,
      },
    )
  const kubectl = (shell.env['PATH'] ?? '')
    .split(':')
    .map((place) => `${place}/kubectl`)
    .find((path) => path !== `${assetsDir}/kubectl` && files.exists(path))
  if (kubectl !== undefined) files.write(`${assetsDir}/kubectl`, script(quoted(kubectl)), { mode: 0o755 })
  else shell.stderr.write('kubectl is not on the PATH, so it was not added to the directory\n')
  shell.stdout.write(`export KUBEBUILDER_ASSETS=${quoted(assetsDir)}\n`)
  return exitCodes.ok
}
