# Stand-ins for a Windows computer: the registry, Outlook's COM objects, and the synchronisation of the
# add-in CalDav Synchronizer with a real server. They have only the members that the logon script uses.

class Registry {
    [hashtable] $Values = @{}

    [object] RegRead([string] $Path) {
        if (-not $this.Values.ContainsKey($Path)) { throw "Unable to open registry key $Path for reading." }
        return $this.Values[$Path]
    }

    [void] RegWrite([string] $Path, [object] $Value, [string] $Type) {
        $this.Values[$Path] = if ($Type -eq 'REG_DWORD') { [int] $Value } else { [string] $Value }
    }

    [void] RegDelete([string] $Path) {
        $null = $this.RegRead($Path)
        $this.Values.Remove($Path)
    }
}

class Folder {
    [string] $Name
    [int] $Type
    [string] $StoreID
    [string] $EntryID = [guid]::NewGuid().ToString('N').ToUpperInvariant()
    [bool] $ShowAsOutlookAB
    [Collections.Generic.List[string]] $Items = @()
    [Folders] $Folders

    Folder([string] $Name, [int] $Type, [string] $StoreID) {
        $this.Name = $Name
        $this.Type = $Type
        $this.StoreID = $StoreID
        $this.Folders = [Folders]::new()
        $this.Folders.Store = $StoreID
    }
}

class Folders : Collections.Generic.List[object] {
    [string] $Store

    [Folder] Add([string] $Name, [int] $Type) {
        if ($this | Where-Object Name -eq $Name) { throw 'Cannot create the folder.' }
        $folder = [Folder]::new($Name, $Type, $this.Store)
        $this.Add($folder)
        return $folder
    }
}

# The Application object, which is also its own NameSpace.
class Outlook {
    [string] $CurrentProfileName = 'Posthouse'
    [object[]] $Accounts = @([pscustomobject] @{ DisplayName = 'Work'; SmtpAddress = 'Anna@example.test' })
    [object[]] $Explorers = @()
    [object[]] $Inspectors = @()
    [bool] $IsRunning
    [hashtable] $DefaultFolders

    Outlook() { $this.CreateDataFile() }

    [void] CreateDataFile() {
        $store = [guid]::NewGuid().ToString('N')
        $this.DefaultFolders = @{
            9  = [Folder]::new('Kalender', 9, $store)
            10 = [Folder]::new('Kontakte', 10, $store)
            13 = [Folder]::new('Aufgaben', 13, $store)
        }
    }

    [object[]] AllFolders() { return 9, 10, 13 | ForEach-Object { $this.DefaultFolders[$_]; $this.DefaultFolders[$_].Folders } }
    [Outlook] GetNamespace([string] $Type) { return $this }
    [void] Logon([string] $Name, [string] $Password, [bool] $ShowDialog, [bool] $NewSession) {}
    [Folder] GetDefaultFolder([int] $Type) { return $this.DefaultFolders[$Type] }
    [void] Quit() { $this.IsRunning = $false }
}

# Hides the cmdlet from the logon script.
function New-Object([string] $ComObject) {
    switch ($ComObject) {
        'WScript.Shell' { $Computer.Registry }
        'Outlook.Application' { $Computer.Outlook.IsRunning = $true; $Computer.Outlook }
        default { throw "There is no stand-in for '$ComObject'." }
    }
}

# Returns a computer with empty application data. A folder stands in for the keys of the registry.
function New-Computer([string] $Scratch, [switch] $WithoutProfile) {
    $root = Join-Path $Scratch ([guid]::NewGuid())
    $env:LOCALAPPDATA, $env:APPDATA, $keys = 'Local [1]', 'Roaming', 'HKCU' | ForEach-Object {
        [IO.Directory]::CreateDirectory("$root/$_").FullName
    }
    Remove-PSDrive HKCU -Scope Global -ErrorAction Ignore
    $null = New-PSDrive HKCU FileSystem $keys -Scope Global
    if (-not $WithoutProfile) { $null = New-Item -ItemType Directory 'HKCU:/Software/Microsoft/Office/16.0/Outlook/Profiles/Posthouse' }
    [pscustomobject] @{ Root = $root; Registry = [Registry]::new(); Outlook = [Outlook]::new() }
}

function Get-OptionsPath([string] $Base = $env:LOCALAPPDATA) {
    $profiles = [xml] [IO.File]::ReadAllText("$Base/CalDavSynchronizer/profiles.xml")
    $entry = $profiles.ArrayOfProfileEntry.ProfileEntry | Where-Object ProfileName -eq 'Posthouse'
    "$Base/CalDavSynchronizer/$($entry.DataDirectoryName)/$($entry.ConfigFileName)"
}

function Get-Entries { ([xml] [IO.File]::ReadAllText((Get-OptionsPath))).ArrayOfOptions.Options }

function Invoke-Dav([string] $Method, [string] $Url, [string] $Body = '', [string] $Type = 'application/xml') {
    $signIn = @{ Authentication = 'Basic'; Credential = $Anna }
    Invoke-RestMethod $Url -CustomMethod $Method -Headers @{ Depth = '1' } -Body $Body -ContentType $Type @signIn
}

function Get-ServerItems([string] $Url) {
    $listing = Invoke-Dav PROPFIND $Url '<propfind xmlns="DAV:"><prop><getetag/></prop></propfind>'
    $listing.multistatus.response.href | ForEach-Object { $_.Split('/')[-1] } | Where-Object { $_ }
}

# Does what the add-in does with deleted and new items, for each entry whose folder exists.
function Sync-AddIn {
    foreach ($entry in Get-Entries) {
        $folder = $Computer.Outlook.AllFolders() | Where-Object EntryID -eq $entry.OutlookFolderEntryId
        if (-not $folder) { continue }
        $cache = [IO.FileInfo] "$(Split-Path (Get-OptionsPath))/$($entry.Id)/relations.xml"
        $cached = if ($cache.Exists) { ([xml] [IO.File]::ReadAllText($cache)).SelectNodes('//AtypeId').InnerText }
        $onServer = @(Get-ServerItems $entry.CalenderUrl)
        $deleted = switch ($entry.SynchronizationMode) {
            'MergeInBothDirections' { $onServer | Where-Object { $_ -in $cached -and $_ -notin $folder.Items } }
            'ReplicateServerIntoOutlook' { $folder.Items.Clear() }
            default { $onServer | Where-Object { $_ -notin $folder.Items } }
        }
        $deleted | Where-Object { $_ } | ForEach-Object { $null = Invoke-Dav DELETE "$($entry.CalenderUrl)$_" }
        $kept = @($onServer | Where-Object { $_ -notin $deleted })
        $kept | Where-Object { $_ -notin $folder.Items } | ForEach-Object { $folder.Items.Add($_) }
        $cache.Directory.Create()
        [IO.File]::WriteAllText($cache, "<Relations>$($kept | ForEach-Object { "<AtypeId>$_</AtypeId>" })</Relations>")
    }
}
