/** `skedia controller-manager`: one controller manager, with kube-controller-manager's flags. */
import { createAccountClients } from '../../client/index.ts'
import { readFlagFile } from '../../cluster/flag-file.ts'
import { startControllerManager } from '../../controllers/index.ts'
import { createNodeFiles } from '../../platform/node/files.ts'
import type { Subcommand } from '../subcommand.ts'
import { type ApiAccessFlags, addApiAccessFlags, clientOf, readApiAccess } from './api-access.ts'
import { addCloudFlags, type CloudFlags, cloudControllersFrom } from './cloud-flags.ts'
import { addComponentFlags, type ComponentFlags, parseBoolean } from './component-flags.ts'
import {
  addLeaderElectionFlags,
  type LeaderElectionFlags,
  leaderElectionTimingsOf,
} from './leader-election-flags.ts'
import { defaultLeaderIdentity } from './replica-names.ts'
import { runComponent } from './run-component.ts'
import { addSigningFlags, type SigningFlags, signingFrom } from './signing-flags.ts'

interface ControllerManagerFlags
  extends ComponentFlags,
    ApiAccessFlags,
    LeaderElectionFlags,
    CloudFlags,
    SigningFlags {
  readonly controllers: string
  readonly rootCaFile: string
  readonly serviceAccountPrivateKeyFile?: string
  readonly clusterCidr?: string
  readonly nodeCidrMaskSizeIpv4?: number
  readonly nodeCidrMaskSizeIpv6?: number
  readonly useServiceAccountCredentials: boolean
}

const userAgent = 'skedia-controller-manager'

/** The verb. */
export const controllerManager: Subcommand = {
  define: (command, choose) => {
    addApiAccessFlags(command)
      .option('--controllers <name,…>', '* is all, -name leaves one out', '*')
      .requiredOption('--root-ca-file <file>', 'published in every namespace as kube-root-ca.crt')
      .option('--service-account-private-key-file <file>', 'signs the tokens of token Secrets')
      .option('--cluster-cidr <cidr,…>', "the pods' addresses, one range per IP family")
      .option('--node-cidr-mask-size-ipv4 <bits>', "of a node's part of them (default: 24)", Number)
      .option('--node-cidr-mask-size-ipv6 <bits>', 'the same for IPv6 (default: 64)', Number)
      .option(
        '--use-service-account-credentials [true|false]',
        'each controller acts as a ServiceAccount with its own rights',
        parseBoolean,
        true,
      )
    addSigningFlags(addLeaderElectionFlags(command))
    addComponentFlags(addCloudFlags(command)).action(() =>
      choose((shell) => {
        const flags = command.opts<ControllerManagerFlags>()
        const files = createNodeFiles()
        return runComponent({
          shell,
          name: flags.identity ?? 'controller-manager',
          flags,
          start: async (platform) => {
            const access = await readApiAccess(flags)
            const client = clientOf(platform, access, userAgent)
            const accounts = flags.useServiceAccountCredentials
              ? createAccountClients(platform, {
                  root: client,
                  namespace: 'kube-system',
                  servers: access.servers,
                  certificateAuthority: access.context.tls?.certificateAuthority,
                  userAgent,
                })
              : undefined
            const key = flags.serviceAccountPrivateKeyFile
            const manager = await startControllerManager(platform, {
              identity: flags.identity ?? defaultLeaderIdentity(platform.random),
              client,
              ...(accounts ? { clientOf: (account: string) => accounts.for(account) } : {}),
              controllers: flags.controllers.split(','),
              rootCa: readFlagFile(files, '--root-ca-file', flags.rootCaFile),
              ...(key === undefined
                ? {}
                : {
                    serviceAccountPrivateKey: readFlagFile(files, '--service-account-private-key-file', key),
                  }),
              clusterCidr: flags.clusterCidr,
              nodeCidrMaskSizes: { IPv4: flags.nodeCidrMaskSizeIpv4, IPv6: flags.nodeCidrMaskSizeIpv6 },
              ...signingFrom(flags),
              leaderElection: leaderElectionTimingsOf(flags),
              cloudControllers: cloudControllersFrom(platform, flags),
            })
            return {
              isLeading: () => manager.isLeading(),
              detail: () => manager.status(),
              close: async () => {
                await manager.close()
                accounts?.close()
                client.close()
              },
            }
          },
        })
      }),
    )
  },
}
