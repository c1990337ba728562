# Other tools find their plugins through this folder, in the build tree and where it is installed.
metadata = configure_file(input: 'METADATA.in', output: 'METADATA',
  configuration: {'version': meson.project_version()})
python_package += fs.copyfile('entry_points.txt')
install_data(metadata, 'entry_points.txt', install_dir: site_dir / 'holdfast.dist-info')
