/**
 * Tries what real containers need, in network and mount namespaces that end with the trial. That a program
 * exists says little: a capability, a kernel module or a writable /proc/sys may still be missing.
 *
 * It starts no container. With cgroup v2, runc would enable controllers in the root cgroup, which inside
 * another container is safe only after the kubelet has moved that cgroup's processes.
 */
import { CliError } from '../../component/cli-error.ts'
import { findCniPlugin, type Program, programs } from '../../platform/programs.ts'
import { quoted } from '../../platform/shell-words.ts'
import { isInUserNamespace } from '../../platform/user-namespace.ts'
import { type Command, runTool } from './network-tools.ts'
import type { Shell } from './shell.ts'
import { type NamespacePlatform, runInUserNamespace } from './user-namespace.ts'

export interface TrialFailure {
  readonly reason: string
  readonly fix?: string | undefined
  /** The program to install. */
  readonly missing?: Program | undefined
}

interface Step extends TrialFailure {
  readonly script: string
}

export const localDiskFix = 'export XDG_STATE_HOME=/a/directory/on/a/local/disk'
const privilegeAdvice = 'if this is a container, start it with --privileged'
const refusal = /not permitted|permission denied|read-only file system/i

const natRules = `table ip trial {
  chain out { type nat hook output priority -100; ct state new tcp dport 1 dnat to 127.0.0.1; }
  chain post { type nat hook postrouting priority 100; masquerade; }
}`

/** Returns the first step that fails. It creates and removes a directory in `dir`. */
export async function tryContainers(
  shell: Shell,
  platform: NamespacePlatform,
  dir: string,
): Promise<TrialFailure | undefined> {
  const isRoot = shell.uid === 0
  const steps = [
    ...programSteps(shell, platform),
    ...kernelSteps(dir, isRoot ? '' : 'sudo ', !isRoot || isInUserNamespace(platform.files)),
    // A rootless cluster mounts a /run of its own.
    ...(isRoot
      ? [{ reason: 'cannot write to /run', script: 'rmdir "$(mktemp -d /run/.trial.XXXXXX)"' }]
      : []),
  ]
  const script = steps.map((step, index) => `echo ${index}\n{\n${step.script}\n} >/dev/null`).join('\n')
  // Ctrl-C must not make the trial fail, or the cluster would keep simulated pods.
  const command: Command = ['unshare', '--net', '--mount', 'sh', '-ec', `trap '' INT HUP TERM\n${script}`]
  try {
    const { code, stdout, stderr } = await (isRoot
      ? runTool(platform, command, { allowFailure: true })
      : runInUserNamespace(platform, command))
    if (code === 0) return undefined
    const step = steps[Number(/(\d+)\n$/.exec(stdout)?.[1])]
    const [message = ''] = stderr.trim().split('\n')
    const reason = `${step?.reason ?? 'cannot create namespaces'}${message && ` (${message})`}`
    const lacksPrivilege = isRoot && refusal.test(stderr) && step?.fix !== localDiskFix
    return lacksPrivilege
      ? { reason: `${reason}; ${privilegeAdvice}` }
      : { reason, fix: step?.fix, missing: step?.missing }
  } catch (error) {
    if (!(error instanceof CliError)) throw error
    return { reason: `cannot create namespaces (${error.found})` }
  }
}

function programSteps({ env, uid }: Shell, { files }: NamespacePlatform): readonly Step[] {
  const runs = (name: string, script = `${name} --version`): Step => ({
    reason: `${name} does not run and needs to be reinstalled`,
    script,
  })
  return [
    ...programs
      .filter(({ need }) => need === 'core')
      .map((missing) => ({
        reason: `${missing.name} missing`,
        script: `command -v ${missing.name}`,
        missing,
      })),
    ...['runc', 'nft', 'nsenter', 'mount', 'umount', 'tar', ...(uid === 0 ? [] : ['slirp4netns'])].map(
      (name) => runs(name),
    ),
    runs('ip', 'ip -V'),
    runs('perl', 'perl -Mstrict -MFcntl -e 1'),
    runs('sha256sum', 'sha256sum /dev/null'),
    ...['bridge', 'host-local'].map((name) =>
      runs(
        `the CNI plugin ${name}`,
        `CNI_COMMAND=VERSION ${quoted(findCniPlugin(files, env, name) ?? name)} </dev/null`,
      ),
    ),
  ]
}

function kernelSteps(dir: string, sudo: string, isNamespaced: boolean): readonly Step[] {
  const cgroup: Step = {
    reason: 'cannot create a cgroup',
    script: `root=/sys/fs/cgroup; [ -e $root/cgroup.controllers ] || root=$root/cpu
      group=$(mktemp -d $root/skedia-trial-XXXXXX); rmdir "$group"`,
  }
  return [
    {
      reason: 'cannot create a bridge',
      script: 'ip link add trial0 type bridge; ip link add trial1 type veth peer name trial2',
      fix: `${sudo}modprobe -a bridge veth`,
    },
    { reason: 'cannot enable IP forwarding', script: 'echo 1 >/proc/sys/net/ipv4/ip_forward' },
    {
      reason: 'cannot write nftables rules',
      script: `echo '${natRules}' | nft -f -`,
      fix: `${sudo}modprobe -a nft_chain_nat nft_ct nft_nat nft_masq`,
    },
    // In a user namespace, the kubelet can do without cgroups.
    ...(isNamespaced ? [] : [cgroup]),
    {
      reason: `cannot write to ${dir}`,
      script: `scratch=$(mktemp -d ${quoted(dir)}/.trial.XXXXXX)
        trap 'umount -n "$scratch/root" 2>/dev/null || :; rm -rf -- "$scratch"' EXIT
        cd "$scratch"; mkdir lower upper work root; : >file`,
      fix: localDiskFix,
    },
    {
      reason: 'cannot manage the files and processes of other users',
      script: `perl -e '
        chown(1, 1, "file") or die "chown: $!\\n"; chmod(0600, "file") or die "chmod: $!\\n";
        open(F, ">file") or die "open: $!\\n"; chroot(".") or die "chroot: $!\\n";
        $) = "1 1"; $) == 1 or die "setgid: $!\\n"; $> = 1; $> == 1 or die "setuid: $!\\n"'`,
    },
    {
      reason: `cannot mount the writable layer of a container in ${dir}`,
      script: `LIBMOUNT_FORCE_MOUNT2=always mount -n -t overlay trial root \\
        -o lowerdir=lower,upperdir=upper,workdir=work${isNamespaced ? ',userxattr' : ''}; : >root/file`,
      fix: localDiskFix,
    },
  ]
}
