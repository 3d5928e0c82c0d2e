# Installs Assize on Windows, from the release that this file belongs to.
#
# ASSIZE_INSTALL_DIR   directory for the executable [default: ~\.local\bin]
# ASSIZE_RELEASE_URL   directory with a copy of the release's files

# The block keeps its variables out of the user's session, and does not run if its download is cut short.
& {
    $ErrorActionPreference = 'Stop'
    # The progress bar of Windows PowerShell slows downloads down.
    $ProgressPreference = 'SilentlyContinue'
    $address = if ($env:ASSIZE_RELEASE_URL) { $env:ASSIZE_RELEASE_URL.TrimEnd('/') } else { '@address@' }
    $directory = if ($env:ASSIZE_INSTALL_DIR) { $env:ASSIZE_INSTALL_DIR } else { Join-Path $HOME '.local/bin' }
    if ($env:OS -ne 'Windows_NT') { throw 'this script is for Windows; on other systems, use install.sh' }
    # Windows on ARM emulates this processor.
    $name = 'assize-@version@-x86_64-windows'

    # .NET has another current directory than PowerShell.
    $directory = $ExecutionContext.SessionState.Path.GetUnresolvedProviderPathFromPSPath($directory)
    $work = [IO.Directory]::CreateDirectory([IO.Path]::Combine($directory, ".assize-$([Guid]::NewGuid())")).FullName
    try {
        $sums, $zip = 'SHA256SUMS', "$name.zip" | ForEach-Object {
            $path = [IO.Path]::Combine($work, $_)
            # `-OutFile` would take brackets in the path for a pattern.
            $reply = Invoke-WebRequest -UseBasicParsing -Uri "$address/$_"
            [IO.File]::WriteAllBytes($path, $reply.RawContentStream.ToArray())
            $path
        }
        $hash = (Get-FileHash -Algorithm SHA256 -LiteralPath $zip).Hash
        if ([IO.File]::ReadAllLines($sums) -notcontains "$hash  $name.zip") {
            throw "$name.zip does not have the checksum in SHA256SUMS; nothing has been installed"
        }
        Add-Type -AssemblyName System.IO.Compression.FileSystem
        [IO.Compression.ZipFile]::ExtractToDirectory($zip, $work)

        # Windows can rename a running executable, but cannot replace or delete it.
        $target = [IO.Path]::Combine($directory, 'assize.exe')
        $old = [IO.Path]::Combine($work, 'old.exe')
        if ([IO.File]::Exists($target)) { [IO.File]::Move($target, $old) }
        try {
            [IO.File]::Move([IO.Path]::Combine($work, $name, 'assize.exe'), $target)
        } catch {
            if ([IO.File]::Exists($old)) { [IO.File]::Move($old, $target) }
            throw
        }
    } finally {
        Remove-Item -LiteralPath $work -Recurse -Force -ErrorAction SilentlyContinue
    }

    Write-Output "installed assize @version@ in $directory"
    if (($env:PATH -split [IO.Path]::PathSeparator) -notcontains $directory) {
        Write-Output "hint: add $directory to your Path"
    }
}
