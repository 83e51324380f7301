/** `skedia join`: adds this machine to a cluster, then continues as `skedia up`. */
import { Option } from 'commander'
import { machineApiPort } from '../../cluster/definition/cluster-plan.ts'
import { defaultName, dirForUp, requireAccess } from '../../cluster/state/directory/location.ts'
import { createClusterPlatform } from '../../cluster/host/cluster-platform.ts'
import { enroll } from '../../cluster/lifecycle/machine-api/join.ts'
import { parseJoinToken } from '../../cluster/machines/join-token.ts'
import { defaultBasePort } from '../../cluster/host/ports.ts'
import type { Address } from '../../lib/platform/network.ts'
import { parseAddress } from '../../lib/component/component-flags.ts'
import { applyConfig, clusterWideKeys, type Configured } from '../config/apply-config.ts'
import type { Subcommand } from '../subcommand.ts'
import type { ClusterFlags } from './cluster-flags.ts'
import { defaultTimeoutSeconds, up } from './up.ts'

interface JoinFlags extends ClusterFlags {
  readonly token: string
  readonly config?: string
  readonly timeout?: number
  readonly advertiseAddress?: string
}

/** Flags of `up` that the cluster decides for a joining machine. */
const inapplicable = new Set([...clusterWideKeys, 'takeOver'])

export const join: Subcommand = {
  define: (command, choose) => {
    command
      .argument('<address>', 'any control-plane machine, as host[:port]', parseServer)
      .addOption(
        new Option('--token <token>', 'from skedia token; it decides the role')
          .env('SKEDIA_TOKEN')
          .makeOptionMandatory(),
      )
    up.define(command, (runUp) =>
      choose(async (shell) => {
        const given = command.opts<JoinFlags>()
        // Remove the token from the arguments. A detached supervisor receives them, and would show the token
        // in the process list.
        const own = [command.args[0], '--token', given.token, `--token=${given.token}`]
        const upShell = { ...shell, args: ['up', ...shell.args.slice(1).filter((arg) => !own.includes(arg))] }
        const { config, token } = given
        const flags: Omit<JoinFlags, 'token'> & Configured =
          config === undefined
            ? given
            : await applyConfig<JoinFlags>(upShell, up, { config, joiningRole: parseJoinToken(token).role })
        const platform = createClusterPlatform('cli')
        const dir = dirForUp(shell, platform.files, flags)
        requireAccess(shell, platform.files, dir)
        await enroll(platform, shell, {
          dir,
          name: flags.name ?? defaultName,
          server: command.processedArgs[0],
          token,
          nodeName: flags.nodeIdentities?.[0]?.name,
          address: flags.advertiseAddress,
          timeoutMs: (flags.timeout ?? defaultTimeoutSeconds) * 1000,
          signal: new AbortController().signal,
        })
        return runUp(upShell)
      }),
    )
    for (const option of command.options)
      if (inapplicable.has(option.attributeName())) option.hideHelp().conflicts('token')
  },
}

function parseServer(text: string): Address {
  return text.includes(':') ? parseAddress(text) : { host: text, port: machineApiPort(defaultBasePort) }
}
