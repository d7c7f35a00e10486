# Runs the logon script for Outlook as anna, on stand-in computers and against a real node.
param(
    [string] $Package,
    [string] $Posthouse,
    [string] $Data,
    [string] $Password
)

$ErrorActionPreference = 'Stop'
. "$PSScriptRoot/outlook_stand_in.ps1"

$LogonScript = "$Package/posthouse-outlook.ps1"
$Settings = Get-Content "$Package/posthouse-outlook.json" -Raw | ConvertFrom-Json
$Anna = [pscredential]::new('anna@example.test', (ConvertTo-SecureString $Password -AsPlainText))
$OutlookKey = 'HKCU\Software\Microsoft\Office\16.0\Outlook'
$OddName = 'R&D <Süd> "$(exit 7)"'

function Assert-Equal([object] $Actual, [object] $Expected) {
    $found, $wanted = ($Actual -join "`n"), ($Expected -join "`n")
    if ($found -cne $wanted) { throw "Expected:`n$wanted`nFound:`n$found" }
}

function Assert-Match([string] $Text, [string] $Pattern) {
    if ($Text -notmatch $Pattern) { throw "'$Pattern' is not in:`n$Text" }
}

function Invoke-Posthouse {
    $output = & $Posthouse @args --data $Data 2>&1
    if ($LASTEXITCODE) { throw "posthouse ${args}: $output" }
}

function Invoke-Logon([int] $ExitCode = 0, [pscredential] $Credential = $Anna, [switch] $DryRun) {
    $output = & $LogonScript -Credential $Credential -DryRun:$DryRun 6>&1 | Out-String -Width 1000
    if ($LASTEXITCODE -ne $ExitCode) { throw "The exit code is ${LASTEXITCODE}:`n$output" }
    $output
}

function Get-Entry([string] $Name) { Get-Entries | Where-Object Name -eq "Posthouse: $Name" }

function Get-FolderOf([string] $Name) {
    $Computer.Outlook.AllFolders() | Where-Object EntryID -eq (Get-Entry $Name).OutlookFolderEntryId
}

# Describes everything that the script can change, except its log.
function Get-State {
    $Computer.Registry.Values.GetEnumerator() | Sort-Object Key | ForEach-Object { "$($_.Key)=$($_.Value)" }
    $Computer.Outlook.AllFolders() | ForEach-Object { "$($_.EntryID) $($_.Name) $($_.Items)" }
    Get-ChildItem $Computer.Root -Recurse -File | Where-Object Extension -ne '.log' |
        ForEach-Object { "$_ $([IO.File]::ReadAllText($_))" }
}

function Set-Access([string] $Access) { Invoke-Posthouse folder share chen Calendar anna --access $Access }

function Add-Events([string] $Name) {
    foreach ($uid in 'one', 'two') {
        $lines = 'BEGIN:VCALENDAR', 'VERSION:2.0', 'PRODID:test', 'BEGIN:VEVENT', "UID:$uid", 'DTSTAMP:20300101T000000Z',
            'DTSTART:20300102T090000Z', "SUMMARY:$uid", 'END:VEVENT', 'END:VCALENDAR', ''
        $null = Invoke-Dav PUT "$((Get-Entry $Name).CalenderUrl)$uid.ics" ($lines -join "`r`n") 'text/calendar'
    }
}

function Test-Case([string] $Title, [scriptblock] $Body, [switch] $WithoutProfile) {
    $global:Computer = New-Computer $Package -WithoutProfile:$WithoutProfile
    try { & $Body } catch { throw "${Title}: $_`n$($_.ScriptStackTrace)" }
    "ok: $Title"
}

Invoke-Posthouse shared-mailbox add desk anna
Invoke-Posthouse folder share bob Calendar anna --access read
Invoke-Posthouse public-folder add $OddName --kind calendar
Invoke-Posthouse public-folder add Suppliers --kind contacts
Invoke-Posthouse public-folder add Chores --kind tasks
Invoke-Posthouse folder share public-folders Chores anna --access write
Set-Access write

Test-Case 'the script uses nothing that Windows PowerShell 5.1 lacks' {
    $tokens = $problems = $null
    $tree = [Management.Automation.Language.Parser]::ParseFile($LogonScript, [ref] $tokens, [ref] $problems)
    Assert-Equal $problems @()
    $operators = 'AndAnd', 'OrOr', 'QuestionMark', 'QuestionQuestion', 'QuestionQuestionEquals', 'QuestionDot', 'QuestionLBracket', 'Clean'
    Assert-Equal ($tokens | Where-Object { "$($_.Kind)" -in $operators }) @()
    # Add a cmdlet or a parameter only if version 5.1 has it.
    $cmdlets = @{
        'ConvertFrom-Json' = @(); 'ForEach-Object' = @(); 'Get-Content' = 'LiteralPath', 'Raw', 'Encoding'
        'New-Object' = 'ComObject'; 'Select-Object' = 'First'; 'Select-String' = 'LiteralPath', 'Pattern', 'Quiet'
        'Select-Xml' = 'Xml', 'XPath', 'Namespace'; 'Set-StrictMode' = 'Version'; 'Start-Transcript' = 'LiteralPath'
        'Stop-Transcript' = @(); 'Test-Path' = 'LiteralPath'; 'Where-Object' = @(); 'Write-Host' = @()
    }
    $functions = $tree.FindAll({ $args[0] -is [Management.Automation.Language.FunctionDefinitionAst] }, $true).Name
    foreach ($command in $tree.FindAll({ $args[0] -is [Management.Automation.Language.CommandAst] }, $true)) {
        $name = $command.GetCommandName()
        if (-not $name -or $name -in $functions) { continue }
        $unknown = $command.CommandElements.ParameterName | Where-Object { $_ -and $_ -notin $cmdlets[$name] }
        if ($unknown -or -not $cmdlets.ContainsKey($name)) { throw "Not known to exist in 5.1: $command" }
    }
}

Test-Case 'the first logon prepares the profile and does not start Outlook' -WithoutProfile {
    $values = $Computer.Registry.Values
    $values["$OutlookKey\Setup\First-Run"] = [byte[]] (1, 2)
    $before = Get-State
    Assert-Match (Invoke-Logon -DryRun) 'Dry run: Remove .*First-Run'
    Assert-Equal (Get-State) $before

    $Computer.Outlook.Explorers = 'keeps a started Outlook running'
    $output = Invoke-Logon
    Assert-Equal $Computer.Outlook.IsRunning $false
    Assert-Equal (Test-Path $values["$OutlookKey\Setup\ImportPRF"]) $true
    Assert-Equal $values.ContainsKey("$OutlookKey\Setup\First-Run") $false
    Assert-Match $values["$OutlookKey\Options\Calendar\Internet Free/Busy\Read URL"] '/freebusy/.*%NAME%'
    Assert-Equal ($values['HKCU\Software\CalDavSynchronizer\CheckIfOnline'] -is [int]) $true
    Assert-Equal $output.Contains('/freebusy/') $false
}

Test-Case 'a dry run names the changes and makes none' {
    $before = Get-State
    $output = Invoke-Logon -DryRun
    Assert-Match $output "Dry run: Create the folder 'Suppliers' in 'Kontakte'"
    Assert-Match $output 'Dry run: Write .*options\.xml'
    Assert-Equal (Get-State) $before
}

Test-Case 'own, shared and public collections get folders, and a second logon changes nothing' {
    $null = Invoke-Logon
    $found = Get-Entries | ForEach-Object {
        $folder = $Computer.Outlook.AllFolders() | Where-Object EntryID -eq $_.OutlookFolderEntryId
        $type = $_.MappingConfiguration.GetAttribute('type', 'http://www.w3.org/2001/XMLSchema-instance')
        "$($folder.Name)|$($folder.Type)|$type|$($_.SynchronizationMode)"
    }
    $expected = @(
        'Kalender|9|EventMappingConfiguration|MergeInBothDirections'
        'Calendar (Bob Example)|9|EventMappingConfiguration|ReplicateServerIntoOutlook'
        'Calendar (Chen Example)|9|EventMappingConfiguration|MergeInBothDirections'
        'Calendar (desk)|9|EventMappingConfiguration|MergeInBothDirections'
        "$OddName|9|EventMappingConfiguration|ReplicateServerIntoOutlook"
        'Kontakte|10|ContactMappingConfiguration|MergeInBothDirections'
        'Contacts (desk)|10|ContactMappingConfiguration|MergeInBothDirections'
        'Suppliers|10|ContactMappingConfiguration|ReplicateServerIntoOutlook'
        'Aufgaben|13|TaskMappingConfiguration|MergeInBothDirections'
        'Tasks (desk)|13|TaskMappingConfiguration|MergeInBothDirections'
        'Chores|13|TaskMappingConfiguration|MergeInBothDirections'
    )
    Assert-Equal ($found | Sort-Object) ($expected | Sort-Object)
    Assert-Equal (Get-Entries | ForEach-Object OutlookFolderAccountName | Select-Object -Unique) 'Work'
    $organizers = 'Calendar', 'Calendar (Chen Example)', 'Calendar (desk)' | ForEach-Object { Get-Entry $_ } |
        ForEach-Object { "$($_.EmailAddress) $($_.MappingConfiguration.OrganizerAsDelegate)" }
    Assert-Equal $organizers ('Anna@example.test false', 'Anna@example.test false', 'desk@example.test true')
    Assert-Equal $Computer.Outlook.IsRunning $false

    'Calendar', 'Calendar (Chen Example)' | ForEach-Object { Add-Events $_ }
    Sync-AddIn
    $before = Get-State
    $Computer.Outlook.Explorers = 'a window'
    $null = Invoke-Logon
    Assert-Equal (Get-State) $before
    Assert-Equal $Computer.Outlook.IsRunning $true
}

$accidents = [ordered] @{
    'the data file is new' = { $Computer.Outlook.CreateDataFile() }
    'the folders are empty but have their old ids' = { $Computer.Outlook.AllFolders() | ForEach-Object { $_.Items.Clear() } }
    'the data file is new and already has an item' = {
        $Computer.Outlook.CreateDataFile()
        $Computer.Outlook.GetDefaultFolder(9).Items.Add('local')
    }
    'the subfolders are deleted' = { $Computer.Outlook.GetDefaultFolder(9).Folders.Clear() }
    'a folder is cleared out while it is not shared' = {
        $folder = Get-FolderOf 'Calendar (Chen Example)'
        Invoke-Posthouse folder unshare chen Calendar anna
        $null = Invoke-Logon
        Assert-Equal $folder.Name 'Calendar (Chen Example) (disconnected)'
        $folder.Items.RemoveAt(0)
        Set-Access write
    }
    'a folder is cleared out while it is read-only' = {
        Set-Access read
        $null = Invoke-Logon
        Sync-AddIn
        (Get-FolderOf 'Calendar (Chen Example)').Items.RemoveAt(0)
        Set-Access write
    }
    'the entries have lost their mode' = {
        $text = [IO.File]::ReadAllText((Get-OptionsPath)) -replace '<SynchronizationMode>\w+</SynchronizationMode>'
        [IO.File]::WriteAllText((Get-OptionsPath), $text)
        $Computer.Outlook.GetDefaultFolder(9).Items.RemoveAt(0)
    }
}
foreach ($accident in $accidents.GetEnumerator()) {
    Test-Case "the server keeps its items if $($accident.Key)" {
        $null = Invoke-Logon
        Sync-AddIn
        & $accident.Value
        $null = Invoke-Logon
        Sync-AddIn
        foreach ($name in 'Calendar', 'Calendar (Chen Example)') {
            Assert-Equal (Get-ServerItems (Get-Entry $name).CalenderUrl | Sort-Object) ('one.ics', 'two.ics')
            Assert-Equal ((Get-FolderOf $name).Items -like '*.ics' | Sort-Object) ('one.ics', 'two.ics')
        }
    }
}

Test-Case 'an item that the user deletes is deleted on the server' {
    $null = Invoke-Logon
    Sync-AddIn
    $null = (Get-FolderOf 'Calendar').Items.Remove('one.ics')
    $null = Invoke-Logon
    Sync-AddIn
    Assert-Equal (Get-ServerItems (Get-Entry 'Calendar').CalenderUrl) 'two.ics'
}

Test-Case "a read-only collection never gets a folder with the user's items" {
    $namesake = $Computer.Outlook.GetDefaultFolder(9).Folders.Add('calendar (bob example)', 9)
    $null = Invoke-Logon
    $wasWritable = Get-FolderOf 'Calendar (Chen Example)'
    $namesake, $wasWritable | ForEach-Object { $_.Items.Add('local') }
    Set-Access read
    $null = Invoke-Logon
    Sync-AddIn
    Assert-Equal ($namesake.Items + $wasWritable.Items) ('local', 'local')
    Assert-Equal (Get-FolderOf 'Calendar (Bob Example)').Name 'Calendar (Bob Example) 2'
}

Test-Case "the user's own entries and choices are kept" {
    $null = Invoke-Logon
    $options = [xml] [IO.File]::ReadAllText((Get-OptionsPath))
    $options.SelectSingleNode("//Options[Name='Posthouse: Suppliers']/Inactive").InnerText = 'true'
    $sameCollection = $options.SelectSingleNode("//Options[Name='Posthouse: Chores']")
    $sameCollection['Name'].InnerText = 'My chores'
    $sameFolder = $options.SelectSingleNode("//Options[Name='Posthouse: Calendar']")
    $sameFolder['Name'].InnerText = 'Private'
    $sameFolder['CalenderUrl'].InnerText = "$($Settings.server)/elsewhere"
    $options.Save((Get-OptionsPath))
    $null = Invoke-Logon
    Assert-Equal (Get-Entries | Where-Object Name -notlike 'Posthouse: *').OuterXml ($sameFolder.OuterXml, $sameCollection.OuterXml)
    Assert-Equal ('Calendar', 'Chores' | ForEach-Object { Get-Entry $_ }) @()
    Assert-Equal (Get-Entry 'Suppliers').Inactive 'true'
}

Test-Case 'the directory that the add-in has chosen is used' {
    $Computer.Registry.Values['HKCU\Software\CalDavSynchronizer\StoreAppDataInRoamingFolder'] = 1
    $profiles = '<ArrayOfProfileEntry><ProfileEntry ProfileName="POSTHOUSE" ConfigFileName="o.xml" DataDirectoryName="d"/></ArrayOfProfileEntry>'
    $null = New-Item "$env:APPDATA/CalDavSynchronizer/profiles.xml" -Value $profiles -Force
    $null = Invoke-Logon
    Assert-Equal (Test-Path "$env:APPDATA/CalDavSynchronizer/d/o.xml") $true
}

Test-Case 'files that the add-in has saved are read although they declare another encoding' {
    $null = Invoke-Logon
    $names = (Get-Entries).Name
    foreach ($file in (Get-OptionsPath), "$env:LOCALAPPDATA/CalDavSynchronizer/profiles.xml") {
        $root = ([xml] [IO.File]::ReadAllText($file)).DocumentElement.OuterXml
        $text = '<?xml version="1.0" encoding="utf-16"?>' + $root.Replace('>ServerWins<', '>OutlookWins<')
        [IO.File]::WriteAllText($file, $text)
    }
    $null = Invoke-Logon
    Assert-Equal (Get-Entries).Name $names
    Assert-Equal (Get-Entry $OddName).ConflictResolution 'ServerWins'
}

$failures = [ordered] @{
    '401' = { [pscredential]::new('anna@example.test', (ConvertTo-SecureString 'wrong' -AsPlainText)) }
    'no account for bob@example.test' = { [pscredential]::new('bob@example.test', $Anna.Password) }
    'running with the profile Exchange' = { $Computer.Outlook.CurrentProfileName = 'Exchange'; $Anna }
    'Root element is missing' = { [IO.File]::WriteAllText((Get-OptionsPath), ''); $Anna }
}
foreach ($failure in $failures.GetEnumerator()) {
    Test-Case "the failure '$($failure.Key)' is logged and changes nothing" {
        $null = Invoke-Logon
        $credential = & $failure.Value
        $before = Get-State
        $null = Invoke-Logon -ExitCode 1 -Credential $credential
        Assert-Match ([IO.File]::ReadAllText("$env:LOCALAPPDATA/posthouse-outlook.log")) "Failed: .*$($failure.Key)"
        Assert-Equal (Get-State) $before
        Assert-Equal $Computer.Outlook.IsRunning $false
    }
}
