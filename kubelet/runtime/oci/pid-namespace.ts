/**
 * The shared PID namespace of a pod (`shareProcessNamespace`). A PID namespace lasts as long as its PID 1, so
 * a pause process outside all containers holds it and reaps orphans.
 *
 * A container that may ptrace can take over PID 1, so the pause process has no privileges. It runs as
 * `nobody` in the pod's network and IPC namespaces, with an empty root and its executable on a read-only
 * mount.
 *
 *     pause/<pod uid>    `<pid> <start ticks>`, for a restarted kubelet
 *     pause/root         the mount point of the empty root, within the pause process's mount namespace
 */
import type { Files } from '../../../platform/files.ts'
import type { Processes } from '../../../platform/processes.ts'
import type { SandboxNamespaces } from '../oci-runtime.ts'

export interface PidNamespaces {
  /**
   * Returns the path of the pod's namespace, creating it if needed. `join` adds a pid to the pod's cgroup.
   */
  open(
    podUid: string,
    namespaces: Pick<SandboxNamespaces, 'networkPath' | 'ipcPath' | 'user'>,
    join: (pid: number) => void,
  ): Promise<string>
  /** Kills every process in the namespace. Idempotent. */
  close(podUid: string): void
}

/**
 * System calls that Perl has no built-in for: mount, pivot_root, umount2, setsid, setresgid, setresuid,
 * close, unshare and setns.
 */
const systemCalls: Readonly<Record<string, readonly number[]>> = {
  amd64: [165, 155, 166, 112, 119, 117, 3, 272, 308],
  arm64: [40, 41, 39, 157, 149, 147, 57, 97, 268],
}

/** Creates the namespaces and forks the pause process into them. */
const program = String.raw`
my ($next, $root, $network, $ipc, $user, @calls) = @ARGV;
my ($mount, $unshare, $setns) = map { $_ + 0 } @calls[0, 7, 8];
sub enter {
  my ($path, $kind) = @_;
  return if $path eq '';
  open(my $namespace, '<', $path) or die "$path: $!\n";
  syscall($setns, fileno($namespace), $kind) == 0 or die "setns $path: $!\n";
}
enter($network, 0x40000000);
enter($ipc, 0x08000000);
enter($user, 0x10000000);
syscall($unshare, 0x00020000 | 0x02000000 | 0x04000000 | 0x20000000) == 0 or die "unshare: $!\n";
my ($none, $top, $perl) = ('none', '/', $^X);
syscall($mount, $none, $top, 0, 0x44000, 0) == 0 or die "mount --make-rprivate /: $!\n";
if ($user eq '') {
  syscall($mount, $perl, $perl, 0, 0x1000, 0) == 0 or die "mount --bind $perl: $!\n";
  syscall($mount, $none, $perl, 0, 0x1021, 0) == 0 or die "mount -o remount,bind,ro $perl: $!\n";
}
my $pid = fork();
die "fork: $!\n" unless defined $pid;
if ($pid) { print "pid $pid\n"; exit 0; }
# In a user namespace, exec would drop the capabilities, and the pod cannot write the host's files anyway.
if ($user ne '') { @ARGV = ($root, @calls); eval $next; die $@; }
exec($perl, '-e', $next, $root, @calls);
`

/** The pause process: drops its privileges and sleeps forever. */
const pause = String.raw`
my ($root, @calls) = @ARGV;
my ($mount, $pivot, $umount, $setsid, $setgid, $setuid, $close) = map { $_ + 0 } @calls;
syscall($setsid);
syscall($close, $_) for 3 .. 1023;
open(my $nothing, '+<', '/dev/null') or die "/dev/null: $!\n";
my ($tmpfs, $here) = ('tmpfs', '.');
syscall($mount, $tmpfs, $root, $tmpfs, 0xf, 0) == 0 or die "mount $root: $!\n";
chdir $root;
syscall($pivot, $here, $here) == 0 or die "pivot_root: $!\n";
syscall($umount, $here, 2) == 0 or die "umount: $!\n";
chdir '/';
$) = '65535 65535';
syscall($setgid, 65535, 65535, 65535) == 0 or die "setresgid: $!\n";
syscall($setuid, 65535, 65535, 65535) == 0 or die "setresuid: $!\n";
$0 = 'pause';
$SIG{CHLD} = 'IGNORE';
syswrite(STDOUT, "ready\n");
open(STDIN, '<&', $nothing);
open(STDOUT, '>&', $nothing);
open(STDERR, '>&', $nothing);
select(undef, undef, undef, 86400) while 1;
`

const startTimeoutMs = 10_000

/** Creates the state directory. Namespaces are created on demand. */
export function createPidNamespaces(options: {
  readonly files: Files
  readonly processes: Processes
  readonly rootDir: string
  readonly architecture: string
}): PidNamespaces {
  const { files, processes, architecture } = options
  const directory = `${options.rootDir}/pause`
  files.makeDirectory(`${directory}/root`, { mode: 0o711 })
  const find = (podUid: string): number | undefined => {
    const path = `${directory}/${podUid}`
    if (!files.exists(path)) return undefined
    const [pid = 0, ticks] = files.readText(path).split(' ').map(Number)
    return processes.find(pid)?.startTicks === ticks ? pid : undefined
  }
  return {
    open: async (podUid, { networkPath = '', ipcPath = '', user }, join) => {
      const known = find(podUid)
      if (known !== undefined) return `/proc/${known}/ns/pid`
      const calls = (systemCalls[architecture] ?? []).map(String)
      const args = [
        '-e',
        program,
        pause,
        `${directory}/root`,
        networkPath,
        ipcPath,
        user?.path ?? '',
        ...calls,
      ]
      const { stdout, stderr } = await processes.run({ command: 'perl', args, timeoutMs: startTimeoutMs })
      const pid = Number(/^pid (\d+)$/m.exec(stdout)?.[1] ?? 0)
      if (pid === 0 || !stdout.includes('ready'))
        throw new Error(`failed to create the pod's PID namespace: ${stderr.trim()}`)
      files.write(`${directory}/${podUid}`, `${pid} ${processes.find(pid)?.startTicks}`)
      join(pid)
      return `/proc/${pid}/ns/pid`
    },
    close: (podUid) => {
      const pid = find(podUid)
      if (pid !== undefined) processes.kill(pid, 'SIGKILL')
      files.remove(`${directory}/${podUid}`)
    },
  }
}
