site_name: Harbour
